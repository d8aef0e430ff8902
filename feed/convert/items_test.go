package convert_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
)

func TestItems(t *testing.T) {
	t.Parallel()
	plan, err := surveyFile(t, "to: {events: {unit: user, occurred_at: at, type: bought, item: sku}}", "a.csv", "user,at,sku\na,2026-01-01T00:00:00Z,007\na,2026-01-01T00:00:00Z,8\n")
	if err != nil {
		t.Fatal(err)
	}
	var all []experiment.Event
	err = plan.Parts(t.Context(), 10, 0, func(_ int, p *convert.Part, _ bool) error {
		all = append(all, p.Events...)
		return nil
	})
	if err != nil || len(all) != 2 || all[0].ID == all[1].ID || all[0].Properties["item"].Any() != "007" {
		t.Errorf("%+v, %v: want two events with their items", all, err)
	}
}
