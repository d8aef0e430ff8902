package convert_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed"
)

func TestChangedAt(t *testing.T) {
	t.Parallel()
	const mapping = "read: {time_zone: UTC}\nto: {events: {unit: u, occurred_at: at, items_total: sum, amounts: minor, currency: EUR, order: o, changed_at: c, sum_lines: %t}}"
	const mixed = "the order's lines differ in c: with sum_lines, a file must have one version of each order"
	for _, c := range []struct {
		sumLines bool
		lines    string
		want     []string
	}{
		{false, "1,a,2026-01-02,5, 1,a,2026-01-02,6,2026-01-09 1,a,2026-01-03,-2,2026-01-09", []string{"5 Jan  2", "6 Jan  9", "-2 Jan  1"}},
		{true, "1,a,2026-01-03,-2, 1,a,2026-01-02,5,2026-01-09 1,a,2026-01-03,6,2026-01-09", []string{"9 Jan  9"}},
		{true, "1,a,2026-01-03,5, 1,a,2026-01-02,6,2026-01-02", []string{"11 Jan  2"}},
		{true, "1,a,2026-01-02,5,2026-01-09 1,a,2026-01-02,-6,2026-01-09", []string{"-1 Jan  1"}},
		{true, "1,a,2026-01-02,5, 1,a,2026-01-02,6,2026-01-09 1,a,2026-01-02,7,", []string{mixed, mixed, mixed}},
	} {
		_, all := convertFile(t, compileFeed(t, fmt.Sprintf(mapping, c.sumLines)), "o,u,at,sum,c\n"+strings.ReplaceAll(c.lines, " ", "\n"))
		var got []string
		for _, e := range all.Events {
			got = append(got, fmt.Sprint(*e.ItemsTotal, " ", e.ChangedAt.Format("Jan _2"))) // The zero time is on January 1.
		}
		for _, r := range all.Rejects {
			got = append(got, r.Reason)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s gives %q, want %q", c.lines, got, c.want)
		}
	}
	_, err := feed.Parse("name: a\nfrom: /a\nschedule: manual\n" + strings.Replace(fmt.Sprintf(mapping, false), "order: o, ", "", 1))
	if err == nil || !strings.Contains(err.Error(), "to.events.changed_at: requires order") {
		t.Errorf("a feed without an order column gives %v", err)
	}
}
