package loader_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const snapshot = "to: {table: {name: t, columns: {n: integer}, snapshot: true}}\n"

func (b *fixture) remove(names ...string) {
	b.t.Helper()
	for _, name := range names {
		testkit.NoError(b.t, os.Remove(filepath.Join(b.dir, name)))
	}
}

// findWarning returns the warning that xpd feed list and the console show, or "".
func findWarning(f client.Feed) string {
	for _, remark := range f.Remarks() {
		if strings.HasPrefix(remark, "warning: ") {
			return remark
		}
	}
	return ""
}

func TestMissingFiles_warnUntilTheFeedDecides(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers)
	b.writeFile("part-a.csv", "n 1 2")
	b.expectContains(findWarning(b.runFeed()), "")
	testkit.NoError(b.t, os.Rename(b.dir+"/part-a.csv", b.dir+"/part-b.csv"))
	b.expectContains(findWarning(b.runFeed()), "")
	b.remove("part-b.csv")
	b.writeFile("part-c.csv", "n 2 1")
	for range 2 {
		b.expectContains(findWarning(b.runFeed()), "the source no longer has 1 loaded file, such as part-b.csv")
	}
	b.applyFeed(strings.Replace(snapshot, "true", "false", 1))
	b.expectContains(findWarning(b.runFeed()), "")
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 1 2 2")
	b.applyFeed(snapshot)
	b.expectContains(findWarning(b.runFeed()), "")
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 2")
}

func TestSnapshot_replacesTheTableAtOnce(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	_, kill := b.startRunner()
	b.applyFeed(snapshot + counted)
	b.writeFile("a.csv", "n 1 2 x")
	b.runFeed()
	// The trigger records the size of the table at the end of every transaction that changes the table.
	b.execute(`
		CREATE TABLE sizes (n bigint);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO sizes SELECT count(*) FROM feeds.t; RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER note AFTER INSERT OR DELETE ON feeds.t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()`)
	b.remove("a.csv")
	b.writeFile("b.csv", "n"+strings.Repeat(" 7", 20))
	b.writeFile("c.csv", "wrong 8")
	testkit.NoError(b.t, b.Run(t.Context(), "f", client.FeedRange{}))
	b.awaitFeed("some parts", func(f client.Feed) bool { return f.Running != nil && f.Running.Rows > 0 || f.Answered >= f.Asked })
	kill()
	b.startRunner()
	b.expectContains(b.awaitRuns(nil).LastRun.Error, "c.csv")
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 2")

	b.writeFile("c.csv", "n 8")
	if f := b.runFeed(); f.Rejects != 0 || len(f.Files) != 2 {
		t.Errorf("the feed still knows the removed file or its rejected row: %+v", f)
	}
	b.expectQuery(`SELECT DISTINCT n FROM sizes`, "21")
	b.remove("b.csv")
	b.runFeed()
	b.runFeed()
	b.expectQuery(`SELECT n FROM feeds.seen`, "2 21 1")
	testkit.NoError(b.t, os.Rename(b.dir+"/c.csv", b.dir+"/d.csv"))
	b.runFeed()
	b.expectQuery(`SELECT _file, n FROM feeds.t`, "d.csv,8")

	testkit.NoError(b.t, b.Remove(t.Context(), "f"))
	b.expectQuery(`SELECT tablename FROM pg_tables WHERE schemaname = 'feeds' ORDER BY tablename COLLATE "C"`, "_after seen t")
}

func TestSnapshot_waitsForACompleteExport(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(snapshot + "from: {address: " + b.dir + ", marker: _SUCCESS}")
	runAndExpect := func(rows, warning string) {
		t.Helper()
		b.expectContains(findWarning(b.runFeed()), warning)
		b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, rows)
	}
	b.writeFile("a.csv", "n 1")
	b.writeFile("b.csv", "n 2")
	b.writeFile("_SUCCESS", "")
	runAndExpect("1 2", "")
	b.writeFile("c.csv", "n 3")
	future := time.Now().Add(time.Hour)
	testkit.NoError(b.t, os.Chtimes(b.dir+"/c.csv", future, future))
	b.remove("a.csv")
	runAndExpect("1 2", "the marker _SUCCESS is missing or older than the file for 1 file, such as c.csv")
	b.remove("b.csv", "c.csv", "_SUCCESS")
	runAndExpect("1 2", "the source has no file with content")
	testkit.NoError(b.t, os.WriteFile(b.dir+"/d.csv", nil, 0o600))
	b.writeFile("_SUCCESS", "")
	runAndExpect("1 2", "the source has no file with content")
	b.writeFile("d.csv", "n")
	b.writeFile("_SUCCESS", "")
	runAndExpect("", "")
}

func TestSnapshot_withKey(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {k: text, n: integer}, key: k, snapshot: true}}")
	const rows = `SELECT k, n FROM feeds.t ORDER BY k`
	b.writeFile("a.csv", "k,n ann,1 ben,1 cem,1")
	b.writeFile("b.csv", "k,n ann,2 dan,x")
	b.runFeed()
	b.expectQuery(rows, "ann,2 ben,1 cem,1")
	b.writeFile("a.csv", "k,n ann,3 cem,")
	b.runFeed()
	b.expectQuery(rows, "ann,2 cem,")
	rejects, err := b.Rejects(t.Context(), "f", 0)
	testkit.NoError(b.t, err)
	rejects[0].Cells[1] = "4"
	_, err = b.GiveBack(t.Context(), "f", rejects)
	b.awaitRuns(err)
	b.expectQuery(rows, "ann,2 cem, dan,4")
	b.remove("b.csv")
	b.runFeed()
	b.expectQuery(rows, "ann,3 cem,")

	_, err = feed.Parse("name: f\nschedule: manual\nfrom: {address: 'http://127.0.0.1/?{{since}}', start: 2026-01-01}\n" + snapshot)
	b.expectContains(fmt.Sprint(err), "to.table.snapshot: cannot be used with {{since}}")
}
