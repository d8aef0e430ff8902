package monitorcmd

import (
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Long names and many nodes are shown in several tables.
func TestPrintConnectivity_wide(t *testing.T) {
	t.Parallel()
	d := Diagnosis{}
	for i := range 9 {
		d.Unanswered = append(d.Unanswered, pgcluster.NodeID("a_rather_long_name_of_a_node_"+strconv.Itoa(i)))
	}
	var b strings.Builder
	printConnectivity(&b, d)
	if n := strings.Count(b.String(), "FROM"); n != 9 {
		t.Errorf("%d tables, want 9:\n%s", n, b.String())
	}
	for line := range strings.Lines(b.String()) {
		if len(line) > display.Width+1 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}
