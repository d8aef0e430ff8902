package loader_test

import (
	"bytes"
	"compress/gzip"
	"os"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

const selectNumbers = `SELECT n FROM feeds.t ORDER BY n`

func TestFileWithoutTheRowElement_deletesNoRows(t *testing.T) {
	t.Parallel()
	const xml, renamed = "<r><o><n>1</n></o></r>", "<r><order><n>2</n></order></r>"
	for name, tt := range map[string]struct{ to, rows, first, second, empty, want string }{
		"renamed element":     {snapshot, "o", xml, renamed, "<r/>", "no element o"},
		"error document":      {snapshot, "o", xml, "<Error><Code>Denied</Code></Error>", "<r></r>", "no element o"},
		"renamed list":        {snapshot, "o.l", `{"o":[{"l":[{"n":1}]}]}`, `{"o":[{"lines":[{"n":2}]}]}`, `{"o":[]}`, "no object has a list called l"},
		"table without a key": {numbers, "o", xml, renamed, "<r/>", "no element o"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			b.startRunner()
			b.applyFeed(tt.to + "\nread: {rows: " + tt.rows + "}")
			b.writeFile("a.csv", tt.first)
			b.runFeed()
			b.writeFile("a.csv", tt.second)
			for range 2 {
				b.expectContains(b.runFeed().LastRun.Error, tt.want)
				b.expectQuery(selectNumbers, "1")
			}
			b.writeFile("a.csv", tt.empty)
			b.expectContains(b.runFeed().LastRun.Error, "")
			b.expectQuery(selectNumbers, "")

			// A new file can remove rows only from a snapshot.
			b.writeFile("b.csv", tt.second)
			if failure := b.runFeed().LastRun.Error; strings.Contains(failure, tt.want) != (tt.to == snapshot) {
				t.Errorf("a new file without rows: error %q", failure)
			}
		})
	}
}

func TestBlankFile_keepsTheRowsOfATableWithoutAKey(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(numbers)
	b.writeFile("a.csv", "n 1")
	b.runFeed()
	b.writeFile("a.csv", "")
	b.expectContains(b.runFeed().LastRun.Error, "")
	b.expectQuery(selectNumbers, "1")
}

func TestSnapshot_withBlankFiles(t *testing.T) {
	t.Parallel()
	var compressed bytes.Buffer
	if err := gzip.NewWriter(&compressed).Close(); err != nil {
		t.Fatal(err)
	}
	for name, blank := range map[string][]byte{"zero bytes": nil, "a line break": []byte("\n"), "gzip": compressed.Bytes()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			b.startRunner()
			b.applyFeed(snapshot)
			b.writeFile("a.csv", "n 1")
			b.writeFile("b.csv", "n 2")
			b.runFeed()
			testkit.NoError(b.t, os.WriteFile(b.dir+"/b.csv", blank, 0o600))
			b.expectContains(findWarning(b.runFeed()), "")
			b.expectQuery(selectNumbers, "1")
			testkit.NoError(b.t, os.WriteFile(b.dir+"/a.csv", blank, 0o600))
			b.expectContains(findWarning(b.runFeed()), "the source has no file with content")
			b.expectQuery(selectNumbers, "1")
			b.writeFile("c.csv", "n 3")
			b.runFeed()
			b.expectQuery(selectNumbers, "3")
		})
	}
}
