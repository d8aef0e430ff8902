package console

import (
	"net/http"

	"github.com/xpd-platform/xpd/client"
)

func leaseRoutes() map[string]handler {
	return map[string]handler{"GET leases": leasesPage, "POST leases": endLease}
}

func leasePlaces() []navEntry {
	return []navEntry{{Path: "leases", Name: "Leases", Roles: readers(), Order: 68}}
}

func leasesPage(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	all, err := client.NewLeases(v.api).List(ctx)
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "leases", "Leases", all)
}

func endLease(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	if err := client.NewLeases(v.api).End(ctx, v.posted("id")); err != nil {
		return err
	}
	return v.goTo(Root + "leases")
}

// leasedText says for whom a change has waited in vain.
func leasedText(p *client.Problem) string {
	return "Nothing is changed yet. " + sentence(p.Detail) + " Send it again then; the page Leases has more. To switch an experiment off never waits."
}
