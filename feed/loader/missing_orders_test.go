package loader_test

import (
	"strings"
	"testing"
)

func TestWhere_notesStoredOrdersThatItExcludes(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("where: sum != '7'\n" + purchases)
	load := b.newFeedLoader()
	const note = "keeps counting"
	for _, step := range []struct {
		lines   string
		hasNote bool
	}{
		{"1,ann,2026-01-02T10:01:02Z,5 2,ben,2026-01-02T10:01:02Z,7", false},
		{"2,ben,2026-01-02T10:01:02Z,7", false},
		{"1,ann,2026-01-02T10:01:02Z,7 1,ann,2026-01-02T10:01:02Z,5", false},
		{"1,ann,2026-01-02T10:01:02Z,7", true},
		{"1,ann,2026-01-02T11:01:02Z,0", false},
		{"1,ann,2026-01-02T10:01:02Z,7", false},
	} {
		if got := load(step.lines); strings.Contains(got, note) != step.hasNote {
			t.Errorf("%s: the remarks are %q", step.lines, got)
		}
	}
}
