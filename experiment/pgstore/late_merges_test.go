package pgstore_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (a *arrivals) merge(from, to, at int) {
	a.t.Helper()
	testkit.NoError(a.t, a.AliasAt(a.t.Context(), storetest.User(from), storetest.User(to), minute(at)))
}

func TestAliasAt_afterErasure(t *testing.T) {
	t.Parallel()
	const device, account, otherAccount = 1, 2, 3
	for name, tt := range map[string]struct {
		isShared                bool
		erase                   int
		wantDevice, wantAccount []string
	}{
		"the account's erasure reaches the device":          {erase: account, wantDevice: nil},
		"the device of another user stays":                  {erase: account, isShared: true, wantDevice: []string{"10/-"}},
		"the device's erasure does not reach the account":   {erase: device, wantAccount: []string{"11/-"}},
		"another user's erasure does not reach the account": {erase: otherAccount, isShared: true, wantAccount: []string{"11/-"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newArrivals(t)
			a.assign(device, 10)
			a.assign(account, 11)
			if tt.isShared {
				a.merge(device, otherAccount, 15)
			}
			testkit.Must(a.ForgetUnit(t.Context(), storetest.User(tt.erase)))(t)
			a.merge(device, account, 20)
			a.want(device, tt.wantDevice...)
			a.want(account, tt.wantAccount...)
			if tt.wantDevice == nil { // A repeated delivery does not erase the device's later visit.
				a.minutes.Store(200)
				a.assign(device, 150)
				a.merge(device, account, 20)
				a.want(device, "150/-")
			}
		})
	}
}

func TestAliasAt_appliesWaitingExposures(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.assign(1, 10)
	a.expose(2, 30)
	a.merge(1, 2, 20)
	a.want(1, "10/30")

	a.expose(4, 5) // The user had no treatment at that time.
	a.assign(3, 10)
	a.merge(3, 4, 20)
	a.want(3, "10/-")
}
