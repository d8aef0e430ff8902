package history

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	// writeInterval is the time between two writes to the same node.
	writeInterval = 30 * time.Millisecond
	// commitTimeout limits one commit. After a timeout, the commit's outcome is unknown.
	commitTimeout = 3 * time.Second
	// role is xpd's own database role, so the ledger is subject to the same fencing as xpd.
	role = "xpd"
)

// Ack is a commit that a PostgreSQL server has acknowledged.
type Ack struct {
	ID       int64
	Node     pgcluster.NodeID
	System   int64 // the system identifier; a major upgrade changes it and restarts timelines and LSNs
	Timeline pgcluster.Timeline
	LSN      pgcluster.LSN // a position between the row's insert record and its commit record
	Began    time.Time
	Ended    time.Time
}

// Ledger writes rows to the PostgreSQL server of every node, regardless of which node is the primary, and records the
// acknowledged commits.
type Ledger struct {
	cluster *localcluster.Cluster
	run     int64        // distinguishes the rows of several ledgers on one cluster
	last    atomic.Int64 // the most recently used row ID

	mu   sync.Mutex
	acks []Ack
}

// OpenLedger creates the ledger table on the primary. Each ledger on a cluster needs a different run.
func OpenLedger(ctx context.Context, c *localcluster.Cluster, run int64) (*Ledger, error) {
	primary, err := c.Primary(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := c.Admin(ctx, primary)
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	_, err = conn.Exec(ctx, `
CREATE TABLE IF NOT EXISTS ledger (run bigint, id bigint, PRIMARY KEY (run, id));
GRANT SELECT, INSERT ON ledger TO `+role)
	if err != nil {
		return nil, fmt.Errorf("create the ledger table: %w", err)
	}
	return &Ledger{cluster: c, run: run}, nil
}

// Run writes to all nodes until ctx ends. It includes nodes that join later, because such a node can become the
// primary.
func (l *Ledger) Run(ctx context.Context) {
	var writers sync.WaitGroup
	defer writers.Wait()
	tick := time.NewTicker(writeInterval)
	defer tick.Stop()
	written := map[pgcluster.NodeID]int{} // the port of each node that has a writer
	for {
		for _, m := range l.cluster.Members() {
			if m.Data() && written[m.ID] != m.PGPort {
				written[m.ID] = m.PGPort
				writers.Go(func() { l.writeLoop(ctx, m) })
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (l *Ledger) writeLoop(ctx context.Context, m pgcluster.Member) {
	w := writer{l: l, member: m}
	defer w.disconnect(ctx)
	tick := time.NewTicker(writeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.commit(ctx)
		}
	}
}

// writer writes the ledger's rows to the PostgreSQL server of one node.
type writer struct {
	l            *Ledger
	member       pgcluster.Member
	conn         *pgx.Conn
	system       int64       // the server's system identifier
	unreplicated atomic.Bool // the server warned that the commit may not be replicated
}

func (w *writer) disconnect(ctx context.Context) {
	if w.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = w.conn.Close(ctx) // the connection is discarded even if Close fails
	w.conn = nil
}

func (w *writer) connect(ctx context.Context) error {
	socket := filepath.Join(w.l.cluster.Dir(), string(w.member.ID), "pg", "run")
	c, err := pgx.ParseConfig(fmt.Sprintf("host='%s' port=%d user=%s dbname=xpd sslmode=disable", socket, w.member.PGPort, role))
	if err != nil {
		return err
	}
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if pgcluster.SaysUnreplicated(n.Routine, n.Message) {
			w.unreplicated.Store(true)
		}
	}
	if w.conn, err = pgx.ConnectConfig(ctx, c); err != nil {
		return err
	}
	if err = w.conn.QueryRow(ctx, `SELECT system_identifier FROM pg_control_system()`).Scan(&w.system); err != nil {
		w.disconnect(ctx)
	}
	return err
}

// commit attempts one write, and records it only if the server acknowledges it without a replication warning.
func (w *writer) commit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if w.conn == nil || w.conn.IsClosed() {
		if err := w.connect(ctx); err != nil {
			w.conn = nil
			return
		}
	}
	w.unreplicated.Store(false)
	a := Ack{ID: w.l.last.Add(1), Node: w.member.ID, System: w.system, Began: time.Now()}
	var file, lsn string
	err := w.conn.QueryRow(ctx, `
INSERT INTO ledger (run, id) VALUES ($1, $2)
RETURNING pg_walfile_name(pg_current_wal_insert_lsn()), pg_current_wal_insert_lsn()::text`, w.l.run, a.ID).Scan(&file, &lsn)
	a.Ended = time.Now()
	if err != nil || w.unreplicated.Load() {
		return
	}
	timeline, err := strconv.ParseUint(file[:8], 16, 32) // a WAL file's name starts with its timeline, in 8 hexadecimal digits
	if err == nil {
		a.LSN, err = pgcluster.ParseLSN(lsn)
	}
	if err != nil {
		return // unreachable, because PostgreSQL formats both values
	}
	a.Timeline = pgcluster.Timeline(timeline)
	w.l.mu.Lock()
	defer w.l.mu.Unlock()
	w.l.acks = append(w.l.acks, a)
}

// Acks returns the commits that have been acknowledged so far.
func (l *Ledger) Acks() []Ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Ack(nil), l.acks...)
}

// Check returns an error unless every acknowledged row is on the primary and the
// acknowledgements are in order. Run must have ended.
func (l *Ledger) Check(ctx context.Context) error {
	acks := l.Acks()
	if len(acks) == 0 {
		return errors.New("no node acknowledged any write to the ledger table")
	}
	stored, err := l.readStoredIDs(ctx)
	if err != nil {
		return err
	}
	systems := map[int64][]Ack{}
	for _, a := range acks {
		systems[a.System] = append(systems[a.System], a)
	}
	var errs []error
	for _, systemAcks := range systems {
		errs = append(errs, InOrder(systemAcks))
	}
	missing := 0
	for _, a := range acks {
		if !stored[a.ID] {
			missing++
			if missing == 1 {
				errs = append(errs, fmt.Errorf("row %d, acknowledged by %s at %d:%v, is lost", a.ID, a.Node, a.Timeline, a.LSN))
			}
		}
	}
	if missing > 1 {
		errs = append(errs, fmt.Errorf("%d of %d rows are lost", missing, len(acks)))
	}
	return errors.Join(errs...)
}

func (l *Ledger) readStoredIDs(ctx context.Context) (map[int64]bool, error) {
	primary, err := l.cluster.Primary(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := l.cluster.Admin(ctx, primary)
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	rows, err := conn.Query(ctx, `SELECT id FROM ledger WHERE run = $1`, l.run)
	if err != nil {
		return nil, fmt.Errorf("read the ledger: %w", err)
	}
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	if err != nil {
		return nil, fmt.Errorf("read the ledger: %w", err)
	}
	stored := make(map[int64]bool, len(ids))
	for _, id := range ids {
		stored[id] = true
	}
	return stored, nil
}
