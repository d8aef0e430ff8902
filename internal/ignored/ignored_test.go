package ignored_test

import (
	"fmt"
	"testing"

	"github.com/xpd-platform/xpd/internal/ignored"
)

// A file can have any number of property names and event types. Each value is still counted.
func TestTally_isBounded(t *testing.T) {
	t.Parallel()
	var tally ignored.Tally
	for i := range 1040 {
		tally.Add(fmt.Sprint("column ", i), ignored.Reason{Because: "of a reason", Advice: "do this"}, fmt.Sprint(i%20))
	}
	notes := tally.Remarks()
	const want = "ignored 1,000 values in other columns, because of a reason (0, 1, 2, 3, 4, 5, 6, 7, 8, 9 and others): do this"
	if len(notes) != 41 || notes[40] != want {
		t.Errorf("got %d notes, the last of which is %q", len(notes), notes[len(notes)-1])
	}
}
