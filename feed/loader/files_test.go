package loader_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestMarker_mustNotBeOlderThanItsFile(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers + "from: {address: " + b.dir + "/*.csv, marker: .done}")
	old := time.Now().Add(-48 * time.Hour)
	b.writeFile("a.csv", "n 1")
	b.writeFile("a.done", "")
	testkit.NoError(b.t, os.Chtimes(b.dir+"/a.csv", old, old))
	testkit.NoError(b.t, os.Chtimes(b.dir+"/a.done", old, old))
	b.runFeed()
	b.remove("a.done") // A loaded file no longer needs its marker.
	b.expectContains(findWarning(b.runFeed()), "")

	b.writeFile("a.done", "")
	testkit.NoError(b.t, os.Chtimes(b.dir+"/a.done", old, old))
	b.writeFile("a.csv", "n 2") // This simulates an upload that has stalled in the middle of the number 25.
	b.expectContains(findWarning(b.runFeed()), "the marker .done is missing or older than the file for 1 file, such as a.csv")
	b.expectQuery(`SELECT n FROM feeds.t`, "1")
	b.writeFile("a.csv", "n 25")
	b.writeFile("a.done", "")
	b.expectContains(findWarning(b.runFeed()), "")
	b.expectQuery(`SELECT n FROM feeds.t`, "25")
}

func TestFile_replacedWithTheSameSizeAndTime(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers)
	old := time.Now().Add(-48 * time.Hour)
	for _, n := range []string{"1", "2"} {
		b.writeFile("a.csv", "n "+n)
		testkit.NoError(b.t, os.Chtimes(b.dir+"/a.csv", old, old))
		b.runFeed()
		b.expectQuery(`SELECT n FROM feeds.t`, n)
	}
	for _, mode := range []os.FileMode{0o200, 0o600} {
		testkit.NoError(b.t, os.Chmod(b.dir+"/a.csv", mode))
		if run := b.runFeed().LastRun; run.Files != 0 || run.Error != "" {
			t.Errorf("the run after chmod %o: %+v", mode, run)
		}
	}
}

func TestXML_rowsThatShareALine(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	const text = "read: {rows: o}\n" + numbers
	b.applyFeed(text)
	b.writeFile("a.csv", "<os><o><n>1</n></o><o><n>x</n></o><o><n>3</n></o><o><n>y</n></o><o><n>5</n></o></os>")
	b.runFeed()
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 3 5")
	b.expectQuery(`SELECT line FROM feed_reject ORDER BY line`, "2 4")
	b.applyFeed(text + "columns: {n: '9'}")
	_, err := b.GiveBack(t.Context(), "f", nil)
	b.awaitRuns(err)
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY _line`, "1 9 3 9 5")
	b.applyFeed(text)
	b.writeFile("a.csv", "<os><o><n>6</n></o><o><n>7</n></o></os>")
	b.runFeed()
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "6 7")

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page := r.URL.Query().Get("page"); page >= "1" && page <= "3" {
			fmt.Fprintf(w, "<os><o><n>%[1]s1</n></o><o><n>%[1]s2</n></o><o><n>%[1]s3</n></o></os>", page)
		} else {
			fmt.Fprint(w, "<os/>")
		}
	}))
	defer server.Close()
	b.applyFeed(text + "from: '" + server.URL + "?page={{page}}'")
	b.expectContains(b.runFeed().LastRun.Error, "")
	b.expectQuery(`SELECT n FROM feeds.t WHERE n > 10 ORDER BY n`, "11 12 13 21 22 23 31 32 33")
}

// Release 0.3 gave all rows of one line the same position, so its parts of such a file are incomplete.
func TestUpgrade_restartsAHalfLoadedXMLFile(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	_, kill := b.startRunner()
	b.applyFeed("read: {rows: o}\n" + numbers)
	b.writeFile("a.csv", "<os><o><n>1</n></o><o><n>2</n></o><o><n>3</n></o></os>")
	b.runFeed()
	kill()
	b.execute(`
		DELETE FROM feeds.t WHERE n <> 2; UPDATE feeds.t SET _line = 1;
		UPDATE feed_file SET state = 'loading', parts = 1, reading = (SELECT encode(sha256(convert_to(text, 'UTF8')), 'hex') || ' 2' FROM feed)`)
	b.startRunner()
	b.awaitRuns(b.Run(t.Context(), "f", client.FeedRange{}))
	b.expectQuery(`SELECT n FROM feeds.t ORDER BY n`, "1 2 3")
}

func TestApply_refusesAForbiddenDirectory(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	private := t.TempDir()
	testkit.NoError(b.t, os.Symlink(private, b.dir+"/link"))
	b.Forbidden = func() []string { return []string{private} }
	for address, want := range map[string]string{
		"/etc/*.csv": "feeds may not read from /etc", private + "/new/a.csv": "feeds may not read from " + private, b.dir + "/link/new": "feeds may not read from " + private,
		b.dir + "/.hidden": "feeds may not read hidden", b.dir + "/not/there/yet/*.csv": "<nil>",
	} {
		f, err := feed.Parse("name: f\nschedule: manual\nfrom: " + address + "\n" + numbers)
		testkit.NoError(b.t, err)
		b.expectContains(fmt.Sprint(b.Apply(t.Context(), f)), want)
	}
}
