package pgstore_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// firstExposureSQL selects the earliest exposure of the merged identity that includes the ID $1, with the ID that the exposure named.
const firstExposureSQL = `
SELECT x.exposed_at, named.id
FROM unit u JOIN alias own ON own.unit_key = u.key JOIN alias m USING (person) JOIN exposure x ON x.unit_key = m.unit_key
JOIN unit named ON named.key = coalesce(x.reported_key, x.unit_key)
WHERE u.id = $1
ORDER BY 1 LIMIT 1`

// A visitor is exposed and then signs in to an account, which was assigned before or after the exposure. Reports read the history of the
// ID that the first exposure named, so that ID must not depend on the order of arrival.
func TestExposures_keepTheirIDInAnyOrderOfArrival(t *testing.T) {
	t.Parallel()
	const users = 120
	a, ctx, random := newArrivals(t), t.Context(), rand.New(rand.NewPCG(94, 0))
	for user := range users {
		anonymous := decided(user, 20, "button")
		anonymous[0].Unit = visitor(user)
		deliveries := []func(){
			func() { a.assign(user, 10+user%2*30) },
			func() { testkit.Must(a.Leases().Write(ctx, anonymous))(t) },
			func() {
				testkit.Must(a.Expose(ctx, visitor(user), []experiment.ExposureRequest{{Experiment: "button", At: minute(21)}}))(t)
			},
			func() { mustAlias(t, a.Store, visitor(user), storetest.User(user)) },
			func() { a.expose(user, 41) },
		}
		order := random.Perm(len(deliveries))
		for _, i := range order {
			deliveries[i]()
		}
		var at time.Time
		var named string
		if err := a.pool.QueryRow(ctx, firstExposureSQL, visitor(user).ID).Scan(&at, &named); err != nil || !at.Equal(minute(21)) || named != visitor(user).ID {
			t.Errorf("user %d, in the order %v: the first exposure names %q at %s (error: %v)", user, order, named, at, err)
		}
	}

	const reporting = "exposure x WHERE reported_key IS NOT NULL"
	before := storetest.Count(t, a.pool, "SELECT count(*) FROM "+reporting)
	a.minutes.Add(1)
	for user := range users {
		testkit.Must(a.ForgetUnit(ctx, storetest.User(user)))(t)
	}
	a.wantRows(0, "unit")
	a.wantRows(0, "early_exposure")
	a.wantRows(max(before, 1), reporting+" AND (SELECT person FROM alias WHERE unit_key = x.unit_key) = (SELECT person FROM alias WHERE unit_key = x.reported_key)")
}
