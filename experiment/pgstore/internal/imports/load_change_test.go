package imports_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/poll"
)

// TestLoadAssignments_whileDefinitionsChange changes definitions while another node stores a part.
// The change has to wait for the end of the part, but new units do not.
func TestLoadAssignments_whileDefinitionsChange(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a, b := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "checkout")
	storetest.MustRun(t, a, storetest.WithoutTraffic("button"))
	storetest.MustLayer(t, a, "search")
	storetest.MustRun(t, a, storetest.EvenSplit("colour", "search", 0, experiment.SlotCount))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) // also releases the table lock
	if _, err := conn.Exec(ctx, "BEGIN; LOCK TABLE exposure IN EXCLUSIVE MODE"); err != nil {
		t.Fatal(err)
	}
	waitForLockWaiter := func(lock string) {
		t.Helper()
		err := poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (waits bool, err error) {
			err = conn.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND locktype = $1
				AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))`, lock).Scan(&waits)
			return waits, err
		})
		if err != nil {
			t.Fatalf("no session waits for a lock of type %s: %v", lock, err)
		}
	}
	loaded, changed := make(chan error, 1), make(chan error, 1)
	go func() {
		_, err := b.LoadAssignments(ctx, part(1), experiment.AssignmentImport{
			Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{storetest.Imported(1, "green")},
		})
		loaded <- err
	}()
	waitForLockWaiter("relation")
	go func() {
		_, err := a.CreateLayer(ctx, experiment.Layer{Key: "later", UnitType: "user"})
		changed <- err
	}()
	waitForLockWaiter("advisory")
	for i, s := range []*pgstore.Store{a, b} {
		if _, err := s.Treatments(ctx, storetest.User(100+i), nil); err != nil {
			t.Fatalf("a new unit gets %v while a change waits for an import", err)
		}
	}
	if len(loaded)+len(changed) > 0 {
		t.Error("the part or the change did not wait, so the test did not exercise the race")
	}
	if _, err := conn.Exec(ctx, "COMMIT"); err != nil {
		t.Fatal(err)
	}
	if err := <-loaded; err != nil {
		t.Errorf("LoadAssignments() = %v", err)
	}
	if err := <-changed; err != nil {
		t.Errorf("CreateLayer() = %v", err)
	}
}
