package console

import (
	"net/http"

	"github.com/xpd-platform/xpd/client"
)

func leasesPage(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	leases, err := v.api.Leases().List(ctx)
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "leases", "SDK leases", leases)
}

func endLease(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	if err := v.api.Leases().End(ctx, v.posted("id")); err != nil {
		return err
	}
	return v.redirect(Root + "leases")
}

// leasedText returns the message for a change that timed out while waiting for SDK leases.
func leasedText(p *client.Problem) string {
	return "Nothing has been changed yet. " + sentence(p.Detail) +
		" Submit the form again after that. The SDK leases page has details. The kill switch never waits for leases."
}
