package agent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

const (
	probeInterval    = 100 * time.Millisecond
	askedInterval    = 20 * time.Millisecond // at most that often when somebody waits for news
	startingInterval = 10 * time.Millisecond
)

// observation is what a server says about itself.
type observation struct {
	role      pgcluster.Role
	position  pgcluster.Position
	known     bool
	replayed  pgcluster.LSN
	lineage   pgcluster.Lineage
	receiver  pgcluster.Receiver // without Upstream
	senders   []pgcluster.Sender
	syncNames string
	delaying  bool

	written, flushed pgcluster.LSN // by the walreceiver
}

// observer asks the server what it is and how far it got.
type observer struct {
	wal        wal.Dir
	state      *stateFile
	publisher  *publisher
	orders     *orders
	roster     *roster
	dialer     *dialer
	work       *work
	rules      *ruleSessions
	postmaster *postmaster.Postmaster

	prober    prober
	confirmed confirmations // the publisher's lock guards it
}

// probe keeps the report fresh until ctx ends.
func (ob *observer) probe(ctx context.Context) {
	defer ob.prober.drop(ctx)
	interval := probeInterval
	for {
		select {
		case <-ctx.Done():
			return
		case <-ob.publisher.nextProbe(interval):
		case <-ob.publisher.kick:
		}
		s := ob.postmaster.Server()
		interval = probeInterval
		// One that is to end answers nobody, and each try costs it a process.
		if s == nil || s.Foreign || s.Stopping() {
			continue
		}
		ob.publisher.mu.Lock()
		ob.publisher.tried = time.Now()
		ob.publisher.mu.Unlock()
		if err := ob.probeOnce(ctx, s); err != nil && ctx.Err() == nil {
			interval = ob.probeFailed(s, err)
		}
	}
}

// prober is the session that probes use, one at a time.
type prober struct {
	mu   sync.Mutex
	conn *pgx.Conn
	of   *postmaster.Server
}

func (p *prober) drop(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		closeConn(ctx, p.conn)
		p.conn = nil
	}
}

// probeOnce observes s and publishes.
func (ob *observer) probeOnce(ctx context.Context, s *postmaster.Server) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	p := &ob.prober
	p.mu.Lock()
	defer p.mu.Unlock()
	generation := ob.postmaster.Generation()
	if p.conn != nil && (p.of != s || p.conn.IsClosed()) {
		closeConn(ctx, p.conn)
		p.conn = nil
	}
	if p.conn == nil {
		var err error
		if p.conn, err = ob.dialer.connect(ctx); err != nil {
			return err
		}
		p.of = s
	}
	o, err := ob.observe(ctx, p.conn)
	if err == nil {
		ob.publishObservation(o, generation)
	}
	return err
}

// probeFailed notes that the server did not answer and returns when to ask again.
// The rest of the report stays as it was: a server that hangs is not down.
func (ob *observer) probeFailed(s *postmaster.Server, err error) time.Duration {
	ob.publisher.mu.Lock()
	defer ob.publisher.mu.Unlock()
	if ob.postmaster.Server() != s {
		return startingInterval
	}
	if ob.publisher.report.Process == pgcluster.ProcessStarting {
		return startingInterval // not accepting connections yet is no news
	}
	ob.publisher.publishLocked(func(r *pgcluster.Report) { r.LastError = err.Error() })
	return probeInterval
}

// publishObservation reports o unless something newer is known: the generation
// has moved on since the observation began.
func (ob *observer) publishObservation(o observation, generation uint64) {
	ob.publisher.mu.Lock()
	defer ob.publisher.mu.Unlock()
	if !ob.postmaster.Holds(generation) {
		return
	}
	ob.publisher.probed = time.Now()
	if o.position.LSN > ob.publisher.report.Position.LSN+ownWAL {
		ob.publisher.stirred = ob.publisher.probed
	}
	ob.confirmed.note(ob.publisher.probed, o.position.LSN, o.senders)
	ob.publisher.vitals.streamed.received(o.receiver.Streaming, o.written, o.flushed)
	ob.publisher.publishLocked(func(r *pgcluster.Report) {
		if !r.Running() {
			r.RunsSince = time.Now().UTC()
		}
		r.Process = pgcluster.ProcessRunning
		r.Role = o.role
		r.Position, r.PositionKnown = o.position, o.known
		r.Replayed, r.Delaying = o.replayed, o.delaying
		r.Lineage = o.lineage
		r.Receiver.Streaming, r.Receiver.HeardAgo = o.receiver.Streaming, o.receiver.HeardAgo
		r.Senders = o.senders
		r.SyncNames = o.syncNames
		if ob.state.get().Settings.Arming {
			r.SyncNames = "" // not in force for every backend
		}
		if ob.orders.order.Kind == pgcluster.OrderLead && r.SyncNames != ob.orders.order.Sync.Names() {
			r.Order.SyncSeq = 0 // until it is confirmed again
			ob.rules.setProof(proof{})
		}
		r.LastError = ""
	})
	// Commits may not wait for whom they should, or somebody has promoted a standby.
	urgent := ob.orders.order.Kind == pgcluster.OrderLead || o.role == pgcluster.RolePrimary
	if urgent && ob.publisher.report.Order.Done && !satisfied(ob.orders.order, ob.publisher.report) {
		ob.orders.wakeUp()
	}
}

const observeSQL = `
SELECT pg_is_in_recovery(),
       CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn()::text ELSE '0/0' END,
       CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) ELSE '0' END,
       coalesce(pg_last_wal_receive_lsn()::text, '0/0'),
       coalesce(pg_last_wal_replay_lsn()::text, '0/0'),
       current_setting('synchronous_standby_names'),
       (SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming') = 1,
       coalesce((SELECT extract(epoch FROM clock_timestamp() - last_msg_receipt_time)
                 FROM pg_stat_wal_receiver), 0)::float8,
       coalesce((SELECT written_lsn::text FROM pg_stat_wal_receiver), '0/0'),
       CASE WHEN $1 THEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay') ELSE false END`

// observe asks the server for all that a report needs.
func (ob *observer) observe(ctx context.Context, conn *pgx.Conn) (observation, error) {
	var (
		o                                   observation
		recovering                          bool
		flushed, timeline, received, replay string
		written                             string
		heard                               float64
	)
	// Senders first: one that does not count any more has acknowledged nothing past
	// the position that is read after. The rule for shrinking rests on that.
	var b pgx.Batch
	b.Queue(sendersSQL).Query(func(rows pgx.Rows) error {
		var err error
		o.senders, err = ob.senders(rows)
		return err
	})
	self, _ := ob.roster.member(ob.roster.self)
	b.Queue(observeSQL, self.Delay > 0).QueryRow(func(row pgx.Row) error {
		return row.Scan(&recovering, &flushed, &timeline, &received, &replay,
			&o.syncNames, &o.receiver.Streaming, &heard, &written, &o.delaying)
	})
	err := conn.SendBatch(ctx, &b).Close()
	if err != nil {
		return o, fmt.Errorf("probe PostgreSQL: %w", err)
	}
	o.known = true
	if recovering {
		o.role = pgcluster.RoleStandby
		o.syncNames = "" // in force only on a primary
		o.receiver.HeardAgo = max(0, time.Duration(heard*float64(time.Second)))
		if o.written, err = pgcluster.ParseLSN(written); err == nil {
			err = ob.locateStandby(&o, received, replay)
		}
	} else {
		o.role = pgcluster.RolePrimary
		err = locatePrimary(&o, flushed, timeline)
	}
	if err != nil {
		return o, fmt.Errorf("probe PostgreSQL: %w", err)
	}
	o.lineage, err = ob.lineageOf(o.position.Timeline)
	return o, err
}

func locatePrimary(o *observation, flushed, timeline string) error {
	var err error
	if o.position.LSN, err = pgcluster.ParseLSN(flushed); err != nil {
		return err
	}
	o.position.Timeline, err = wal.ParseTimeline(timeline, 16)
	return err
}

func (ob *observer) locateStandby(o *observation, received, replay string) error {
	r, err := pgcluster.ParseLSN(received)
	if err != nil {
		return err
	}
	if o.replayed, err = pgcluster.ParseLSN(replay); err != nil {
		return err
	}
	o.flushed = r
	// A receiver that has just started reports the start of a segment.
	o.position.LSN = max(r, o.replayed)
	// Without a timeline, as when the file is just being replaced, the position is
	// not known this time.
	if o.position.Timeline, err = ob.wal.TimelineAt(o.position.LSN); err != nil {
		o.known = false
	}
	return nil
}

// lineageOf reads the lineage of a timeline, with a memory: a history file never changes, but it
// may not be there yet.
func (ob *observer) lineageOf(t pgcluster.Timeline) (pgcluster.Lineage, error) {
	ob.publisher.mu.Lock()
	last := ob.publisher.report.Lineage
	ob.publisher.mu.Unlock()
	if len(last) > 0 && last.Current() == t {
		return last, nil
	}
	return ob.wal.Lineage(t)
}

const sendersSQL = `
SELECT application_name,
       state = 'streaming' AS streaming,
       sync_priority,
       coalesce(flush_lsn::text, '0/0') AS flushed,
       coalesce(replay_lsn::text, '0/0') AS replayed,
       coalesce(extract(epoch FROM replay_lag), 0)::float8 AS lag,
       coalesce((SELECT slot_name::text FROM pg_replication_slots WHERE active_pid = pid), '') AS slot
FROM pg_stat_replication
ORDER BY application_name, streaming DESC, backend_start DESC`

type senderRow struct {
	Name      string  `db:"application_name"`
	Streaming bool    `db:"streaming"`
	Priority  int     `db:"sync_priority"`
	Flushed   string  `db:"flushed"`
	Replayed  string  `db:"replayed"`
	Lag       float64 `db:"lag"`
	Slot      string  `db:"slot"`
}

// senders lists the members that stream from here; clones under way are left out.
// One that does not hold its slot of the epoch is not said to have anything: it is about
// to be ended.
func (ob *observer) senders(rows pgx.Rows) ([]pgcluster.Sender, error) {
	found, err := pgx.CollectRows(rows, pgx.RowToStructByName[senderRow])
	if err != nil {
		return nil, fmt.Errorf("list senders: %w", err)
	}
	led := ob.state.get().Led
	var all []pgcluster.Sender
	for _, row := range found {
		s := pgcluster.Sender{
			Node:         pgcluster.NodeID(row.Name),
			Streaming:    row.Streaming,
			SyncPriority: row.Priority,
			ReplayLag:    time.Duration(row.Lag * float64(time.Second)),
		}
		m, ok := ob.roster.member(s.Node)
		if !ok {
			continue
		}
		s.ReplayLag = max(0, s.ReplayLag-m.Delay) // what is meant so is no lag
		if s.Flushed, err = pgcluster.ParseLSN(row.Flushed); err != nil {
			return nil, fmt.Errorf("list senders: %w", err)
		}
		if s.Replayed, err = pgcluster.ParseLSN(row.Replayed); err != nil {
			return nil, fmt.Errorf("list senders: %w", err)
		}
		if row.Slot != pgcluster.SlotName(led, s.Node) {
			s.Streaming, s.Flushed = false, 0
		}
		all = append(all, s)
	}
	return all, nil
}
