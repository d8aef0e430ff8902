package loader_test

import (
	"strings"
	"testing"
)

func TestFiles_loadInTheOrderOfTheirNumbers(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(purchases)
	write := func(name, row string) { b.writeFile(name, "o,u,at,sum "+orderLine("1", row)) }
	write("orders-9.csv", "ann:9")
	write("orders-10.csv", "ann:10")
	b.runFeed()
	b.expectOrder("1", "ann=10")

	write("orders-100.csv", "ann:100")
	f := b.runFeed()
	if b.expectContains(strings.Join(f.Files[0].Remarks, ""), ""); f.LastRun.Files != 1 {
		t.Errorf("the run loaded %d files, want 1", f.LastRun.Files)
	}
	// A file that sorts before a loaded file is not skipped.
	write("orders-99.csv", "ann:99")
	if f = b.runFeed(); f.LastRun.Files != 1 {
		t.Errorf("the run loaded %d files, want 1", f.LastRun.Files)
	}
	b.expectContains(strings.Join(f.Files[0].Remarks, ""), "loaded after files with later names")
}

func TestSnapshot_takesTheRowOfTheHighestNumber(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("to: {table: {name: t, columns: {k: text, n: integer}, key: k, snapshot: true}}")
	b.writeFile("part-9.csv", "k,n a,9")
	b.writeFile("part-10.csv", "k,n a,10")
	b.expectContains(b.runFeed().LastRun.Error, "")
	b.expectQuery(`SELECT n FROM feeds.t`, "10")
}
