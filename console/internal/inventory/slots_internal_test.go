package inventory

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestAllocateSlots(t *testing.T) {
	t.Parallel()
	r := func(from, to int) experiment.SlotRange { return experiment.SlotRange{From: from, To: to} }
	live := func(key string, slots ...experiment.SlotRange) client.Experiment {
		return client.Experiment{Definition: experiment.Definition{Key: key, Layer: "page", Slots: slots}, State: experiment.StateRunning}
	}
	all := []client.Experiment{live("a", r(1000, 2000)), live("b", r(0, 500), r(9000, 10000)), {Definition: experiment.Definition{Key: "old", Layer: "page", Slots: []experiment.SlotRange{r(0, 10000)}}, State: experiment.StateStopped}}
	tests := []struct {
		key  string
		has  []experiment.SlotRange
		want int
		got  []experiment.SlotRange
	}{
		{"new", nil, 600, []experiment.SlotRange{r(500, 1000), r(2000, 2100)}},
		{"new", nil, 7500, []experiment.SlotRange{r(500, 1000), r(2000, 9000)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 1000, []experiment.SlotRange{r(1000, 2000)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 300, []experiment.SlotRange{r(1000, 1300)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 1600, []experiment.SlotRange{r(500, 2100)}},
		{"b", []experiment.SlotRange{r(0, 500), r(9000, 10000)}, 1501, []experiment.SlotRange{r(0, 501), r(9000, 10000)}},
	}
	for _, tt := range tests {
		if diff := cmp.Diff(tt.got, AllocateSlots(tt.has, FreeSlots("page", tt.key, all), tt.want)); diff != "" {
			t.Errorf("%s, %d (-want +got):\n%s", tt.key, tt.want, diff)
		}
	}
}
