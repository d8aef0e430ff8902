package simulation_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

func TestAPIWrites(t *testing.T) { //nolint:tparallel // The subtests share a cluster.
	t.Parallel()
	pg := pgtest.CopyInstallation(t)
	c := clustertest.Start(t, localcluster.Options{PGBin: pg.Bin}, "")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	primary, err := c.Primary(ctx)
	must(t, err)
	api, err := c.NodeClient(primary)
	must(t, err)
	must(t, simulation.Install(ctx, api, []client.Definition{{
		Key: "banner", Layer: "banner", Slots: []client.Slots{{To: experiment.SlotCount}},
		Treatments: []client.Arm{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		Metrics:    []client.Metric{{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"}},
	}}))
	admin, err := c.Admin(ctx, primary)
	must(t, err)
	defer admin.Close(ctx)
	assign := func(id string) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		_, err := api.Treatments(ctx, client.Unit{Type: "user", ID: id}, "banner")
		return err
	}

	t.Run("survive a package upgrade", func(t *testing.T) { //nolint:paralleltest // see above
		pgtest.Install(t, filepath.Join(pg.Lib, "plpgsql.so"), []byte("built for another minor version"))
		_, err := admin.Exec(ctx, "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = 'xpd-pool'")
		must(t, err)
		must(t, assign("known"))
	})

	t.Run("leave the node ready if only events fail", func(t *testing.T) { //nolint:paralleltest // see above
		_, err := admin.Exec(ctx, "ALTER TABLE event ADD CONSTRAINT rejects_events CHECK (false) NOT VALID")
		must(t, err)
		record := func() error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			_, err := api.Record(ctx, []client.Event{{ID: uuid.NewString(), Unit: client.Unit{Type: "user", ID: "known"}, Type: "view"}})
			return err
		}
		must(t, poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
			_ = record() // The finding shows that the request has failed.
			status, err := api.Cluster(ctx)
			return slices.ContainsFunc(status.Findings, func(f failover.Finding) bool { return strings.Contains(f.Problem, "rejects_events") }), err
		}))
		if code, text := c.Get(ctx, primary, "/ready"); code != http.StatusOK {
			t.Errorf("/ready responds with %d %s", code, text)
		}
		_, err = admin.Exec(ctx, "ALTER TABLE event DROP CONSTRAINT rejects_events")
		must(t, err)
		must(t, record())
		must(t, poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
			status, err := api.Cluster(ctx)
			return status.Level != failover.LevelNoWrites, err
		}))
	})

	t.Run("are reported while they keep failing", func(t *testing.T) { //nolint:paralleltest // see above
		must(t, assign("known"))
		_, err := admin.Exec(ctx, "ALTER TABLE assignment ADD CONSTRAINT rejects_new_rows CHECK (false) NOT VALID")
		must(t, err)
		var status client.Cluster
		users := 0
		await := func(isBlocked bool) {
			t.Helper()
			must(t, poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
				users++
				if err := assign(fmt.Sprint("new-", users)); (err != nil) != isBlocked {
					return false, fmt.Errorf("the assignment of a new user returned: %w", err)
				}
				must(t, assign("known")) // Successful reads must not hide the failures.
				status, err = api.Cluster(ctx)
				return (status.Level == failover.LevelNoWrites) == isBlocked, err
			}))
		}
		await(true)
		namesCause := func(f failover.Finding) bool {
			return f.Code == "XPD-D071" && strings.Contains(f.Problem, "rejects_new_rows")
		}
		if !strings.HasPrefix(status.Writes, "blocked") || !slices.ContainsFunc(status.Findings, namesCause) {
			t.Errorf("writes are %q, with the findings %+v", status.Writes, status.Findings)
		}
		for _, path := range []string{"/ready", "/readyz"} {
			if code, text := c.Get(ctx, primary, path); code != http.StatusServiceUnavailable || strings.Contains(text, "rejects_new_rows") {
				t.Errorf("%s responds with %d %s, want 503 without the database's error", path, code, text)
			}
		}
		series := fmt.Sprintf(`xpd_finding{code="XPD-D071",node=%q,severity="critical"} 1`, primary) // fires XpdCriticalFinding
		must(t, poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
			_, metrics := c.Get(ctx, primary, "/metrics")
			return strings.Contains(metrics, series), nil
		}))

		_, err = admin.Exec(ctx, "ALTER TABLE assignment DROP CONSTRAINT rejects_new_rows")
		must(t, err)
		must(t, assign("first after the repair"))
		if code, text := c.Get(ctx, primary, "/ready"); code != http.StatusOK {
			t.Errorf("/ready responds with %d %s after a successful write", code, text)
		}
		await(false)
	})
}
