package enginetest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// CopyFile is the name of the database file in Dir.
const CopyFile = "copy.duckdb"

// Buyer is a user with one assignment, one exposure and one order, whom a test can find in the columnar copies.
type Buyer struct {
	OrderID string

	id      string
	cluster *localcluster.Cluster
	program string
}

// AddBuyer stores a new buyer, and waits until every copy has the buyer's rows. program is the result of Program.
func AddBuyer(ctx context.Context, c *localcluster.Cluster, program string) (Buyer, error) {
	b := Buyer{OrderID: uuid.NewString(), id: uuid.NewString(), cluster: c, program: program}
	api, err := c.Client()
	if err != nil {
		return b, err
	}
	unit := client.Unit{Type: "user", ID: b.id}
	if _, err := api.Treatments(ctx, unit, experimentKey); err != nil {
		return b, err
	}
	if _, err := api.Expose(ctx, unit, time.Time{}, experimentKey); err != nil {
		return b, err
	}
	order := client.Event{ID: uuid.NewString(), Unit: unit, Type: "purchase", ItemsTotal: new(int64(4200)), Currency: "EUR", OrderID: b.OrderID}
	if _, err := api.Record(ctx, []client.Event{order}); err != nil {
		return b, err
	}
	return b, b.awaitTraces(ctx, "assignment event exposure order")
}

// Erase erases the buyer through the API of one node.
func (b Buyer) Erase(ctx context.Context, through pgcluster.NodeID) error {
	var url string
	for i, m := range b.cluster.Members() {
		if m.ID == through {
			url = b.cluster.URLs()[i]
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodDelete, url+"/v1/units/user/"+b.id, nil)
	if err != nil {
		return err
	}
	if token := b.cluster.Token(); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	hc := http.Client{Transport: client.NewTransport(b.cluster.Trust())}
	defer hc.CloseIdleConnections()
	response, err := hc.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("erase a user through %s: %s", through, response.Status)
	}
	return nil
}

// AwaitAbsence waits until no table of any copy has the buyer's key or order ID.
func (b Buyer) AwaitAbsence(ctx context.Context) error { return b.awaitTraces(ctx, "") }

func (b Buyer) awaitTraces(ctx context.Context, want string) error {
	sql := fmt.Sprintf(`
SELECT coalesce(string_agg(DISTINCT trace, ' ' ORDER BY trace), '') FROM (
    SELECT 'assignment' AS trace FROM assignment WHERE unit_key = '%[1]s'
    UNION ALL SELECT 'exposure' FROM exposure WHERE unit_key = '%[1]s'
    UNION ALL SELECT 'event' FROM event WHERE unit_key = '%[1]s'
    UNION ALL SELECT 'order' FROM event WHERE order_id = '%[2]s'
    UNION ALL SELECT 'no events at all' WHERE NOT EXISTS (SELECT 1 FROM event))`,
		uuid.UUID(experiment.Unit{Type: "user", ID: b.id}.Key()), b.OrderID)
	for _, m := range b.cluster.Members() {
		err := retry(ctx, func() error {
			result, err := queryCopy(ctx, b.program, Dir(b.cluster, m.ID), sql)
			if err == nil && result.Rows[0][0] != want {
				return fmt.Errorf("found %q, want %q", result.Rows[0][0], want)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("search the copy of %s for a user: %w", m.ID, err)
		}
	}
	return nil
}

// queryCopy runs a query on a duplicate of the files in dir, because the node's engine has locked the originals. The query
// can fail if that engine is writing.
func queryCopy(ctx context.Context, program, dir, sql string) (result engine.Result, err error) {
	scratch, err := os.MkdirTemp("", "xpd-copy")
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := os.CopyFS(scratch, os.DirFS(dir)); err != nil {
		return result, err
	}
	process, err := engine.Start(ctx, program, engine.Config{File: filepath.Join(scratch, CopyFile), MemoryBytes: 256 << 20})
	if err != nil {
		return result, err
	}
	defer process.Stop()
	session, err := process.Connect(ctx)
	if err != nil {
		return result, err
	}
	defer session.Close()
	return session.Query(ctx, sql)
}
