package sdks

import (
	"net/http"

	"github.com/xpd-platform/xpd/console/internal/web"
)

func leasesPage(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	leases, err := v.API.Leases().List(ctx)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "leases", "SDK leases", leases)
}

func endLease(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	if err := v.API.Leases().End(ctx, v.Posted("id")); err != nil {
		return err
	}
	return v.Redirect(web.Root + "leases")
}
