package tuningbench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/tuning/pgfacts"
)

// usageTotals sums the resources that requests used in PostgreSQL, and how far they ran behind schedule.
type usageTotals struct {
	wal, temp, updates, hot, checkpoints int64 // WAL bytes, temporary file bytes, updates, HOT updates, checkpoints

	requests        int
	late, scheduled time.Duration // the time by which the phases overran, and their scheduled duration
}

// add adds one phase, which is a period of load on one variant. phaseUsage is the resource usage of the phase, m its latencies
// and a its schedule.
func (u *usageTotals) add(phaseUsage usageTotals, m measurement, a arrivals) {
	u.wal += phaseUsage.wal
	u.temp += phaseUsage.temp
	u.updates += phaseUsage.updates
	u.hot += phaseUsage.hot
	u.checkpoints += phaseUsage.checkpoints
	u.requests += len(m.latencies) + connections*warmupRequests
	u.late += max(0, m.late)
	u.scheduled += a.duration
}

func (u *usageTotals) subtract(before usageTotals) {
	u.wal -= before.wal
	u.temp -= before.temp
	u.updates -= before.updates
	u.hot -= before.hot
	u.checkpoints -= before.checkpoints
}

// Usage is the resource usage of one variant.
type Usage struct {
	WALBytes    int64   `json:"wal_bytes"`  // per request
	TempBytes   int64   `json:"temp_bytes"` // temporary files from sorting and hashing, per request
	HOT         float64 `json:"hot"`        // share of updates that changed no index
	Checkpoints int64   `json:"checkpoints"`
	Behind      bool    `json:"behind"` // the variant could not sustain the rate, so its latencies depend on the duration
}

func (u *usageTotals) perRequest() Usage {
	const tolerated = 10 // tolerate a delay of a tenth of the scheduled time
	n := int64(max(1, u.requests))
	return Usage{
		WALBytes: u.wal / n, TempBytes: u.temp / n, HOT: float64(u.hot) / float64(max(1, u.updates)),
		Checkpoints: u.checkpoints, Behind: u.late > u.scheduled/tolerated,
	}
}

const (
	othersSQL = `SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`
	usageSQL  = `
SELECT pg_current_wal_lsn() - '0/0', (SELECT temp_bytes FROM pg_stat_database WHERE datname = current_database()),
	(SELECT coalesce(sum(n_tup_upd), 0)::bigint FROM pg_stat_user_tables), (SELECT coalesce(sum(n_tup_hot_upd), 0)::bigint FROM pg_stat_user_tables),
	(SELECT requested + timed FROM (%s) writer)`
)

// readUsage returns the server's cumulative counters. It waits for other sessions to end, because they flush their
// statistics on exit.
func (s *server) readUsage(ctx context.Context) (u usageTotals, err error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return u, err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for others := 1; others > 0; {
		if err := conn.QueryRow(ctx, othersSQL).Scan(&others); err != nil {
			return u, err
		}
		select {
		case <-ctx.Done():
			return u, ctx.Err()
		case <-tick.C:
		}
	}
	return u, conn.QueryRow(ctx, fmt.Sprintf(usageSQL, pgfacts.WriterSQL(conn))).Scan(&u.wal, &u.temp, &u.updates, &u.hot, &u.checkpoints)
}

// measurePhase sends the requests of schedule a on new connections, and returns their latencies and the resources that they
// used. It then runs the variant's After statement.
func (l target) measurePhase(ctx context.Context, a arrivals) (m measurement, u usageTotals, err error) {
	var before usageTotals
	if l.server != nil {
		if before, err = l.server.readUsage(ctx); err != nil {
			return m, u, err
		}
	}
	err = withClients(ctx, l.dial, func(clients []client) error {
		m, err = measure(ctx, clients, a)
		return err
	})
	if err != nil || l.server == nil {
		return m, u, err
	}
	if u, err = l.server.readUsage(ctx); err != nil {
		return m, u, err
	}
	u.subtract(before)
	if l.After != "" {
		err = l.server.exec(ctx, l.After)
	}
	return m, u, err
}
