package docs

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// The test vectors were computed in another language from the page's description. An experiment that owns only a row's
// traffic slot must enroll the row's unit, and a treatment boundary at the row's hash value verifies that value.
func TestLocal_vectors(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("internals/local-evaluation-protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| `(.+)` \\| (\\w{8}) \\| (\\d+) \\| (\\d) \\| `(\\w)` \\|$").FindAllStringSubmatch(string(page), -1)
	if len(rows) < 7 {
		t.Fatalf("%d vectors, want more", len(rows))
	}
	for _, row := range rows {
		u := experiment.Unit{Type: row[1], ID: row[2]}
		slot, _ := strconv.Atoi(row[4]) // it is digits
		draw := func(keys string, weights ...int) string {
			e := experiment.PortableExperiment{
				Key: "e", Layer: "l", State: experiment.StateRunning, Run: &experiment.PortableRun{ID: 1, No: 1, Salt: []byte("run")},
				Slots: []experiment.SlotRange{{From: slot, To: slot + 1}},
			}
			for i, w := range weights {
				e.Treatments = append(e.Treatments, experiment.PortableTreatment{No: int16(i), Key: keys[i : i+1], Weight: w})
			}
			s, err := (&experiment.Portable{
				Layers: []experiment.PortableLayer{{Key: "l", UnitType: u.Type, Salt: []byte("layer")}}, Experiments: []experiment.PortableExperiment{e},
			}).Snapshot(1, nil)
			if err != nil {
				t.Fatal(err)
			}
			decisions, _ := s.Assign(u, nil, nil, time.Time{})
			return decisions[0].Treatment
		}
		got := fmt.Sprintf("%08x %s %s", u.Key().Print(), draw("012345", 1, 1, 1, 1, 1, 1), draw("abc", 1, 2, 3))
		if want := row[3] + " " + row[5] + " " + row[6]; got != want {
			t.Errorf("%v in slot %d: print, draw and treatment are %q, the page has %q", u, slot, got, want)
		}
	}
}
