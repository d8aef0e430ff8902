package console

import "net/http"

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
