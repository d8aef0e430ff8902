package agent

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

const (
	probeInterval    = 100 * time.Millisecond
	minProbeInterval = 20 * time.Millisecond // the minimum interval between probes that waiting callers trigger
	startingInterval = 10 * time.Millisecond // the interval between probes while the server starts
)

// observation is the result of one probe of the server.
type observation struct {
	role      pgcluster.Role
	position  pgcluster.Position
	known     bool // position is valid
	replayed  pgcluster.LSN
	lineage   pgcluster.Lineage  // the timeline history
	receiver  pgcluster.Receiver // without Upstream
	senders   []pgcluster.Sender
	syncNames string // synchronous_standby_names on a primary, also called the rule
	delaying  bool   // a configured replay delay is holding back replay

	snapshot pgcluster.Snapshot // of a standby

	written, flushed pgcluster.LSN // the walreceiver's positions
	lastCommit       *time.Time    // the time of the last replayed commit, or nil
}

// observer probes the server for its role and WAL positions.
type observer struct {
	wal        wal.Dir
	state      *stateFile
	publisher  *publisher
	orders     *orders
	members    *memberList
	dialer     *dialer
	work       *workSession
	rules      *ruleSessions
	postmaster *postmaster.Postmaster

	prober       prober
	flushLatency flushLatency // guarded by publisher.mu
}

// probe keeps the report up to date until ctx ends.
func (ob *observer) probe(ctx context.Context) {
	defer ob.prober.disconnect(ctx)
	interval, position := probeInterval, pgcluster.LSN(0)
	for {
		position = ob.publisher.adjustPace(poll.PaceOf(ctx), position)
		select {
		case <-ctx.Done():
			return
		case <-ob.publisher.nextProbe(interval):
		case <-ob.publisher.probeRequests:
		}
		s := ob.postmaster.Server()
		interval = probeInterval
		// A stopping server rejects connections, and each attempt costs it a process.
		if s == nil || s.Foreign || s.Stopping() {
			continue
		}
		ob.publisher.mu.Lock()
		ob.publisher.lastProbe = time.Now()
		ob.publisher.mu.Unlock()
		if err := ob.probeOnce(ctx, s); err != nil && ctx.Err() == nil {
			interval = ob.handleProbeError(s, err)
		}
	}
}

// prober holds the connection that probes share, one probe at a time.
type prober struct {
	mu         sync.Mutex
	conn       *pgx.Conn
	connServer *postmaster.Server
}

func (p *prober) disconnect(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		closeConn(ctx, p.conn)
		p.conn = nil
	}
}

// probeOnce observes s and publishes the result.
func (ob *observer) probeOnce(ctx context.Context, s *postmaster.Server) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	p := &ob.prober
	p.mu.Lock()
	defer p.mu.Unlock()
	generation := ob.postmaster.Generation()
	if p.conn != nil && (p.connServer != s || p.conn.IsClosed()) {
		closeConn(ctx, p.conn)
		p.conn = nil
	}
	if p.conn == nil {
		var err error
		if p.conn, err = ob.dialer.connect(ctx); err != nil {
			return err
		}
		p.connServer = s
	}
	o, err := ob.observe(ctx, p.conn)
	if err == nil {
		ob.publishObservation(o, generation)
	}
	return err
}

// handleProbeError publishes a probe's error and returns the delay until the next probe. The rest of the report is
// unchanged, because a hanging server is not down.
func (ob *observer) handleProbeError(s *postmaster.Server, err error) time.Duration {
	ob.publisher.mu.Lock()
	defer ob.publisher.mu.Unlock()
	if ob.postmaster.Server() != s {
		return startingInterval
	}
	if ob.publisher.report.Process == pgcluster.ProcessStarting {
		return startingInterval // a starting server is expected to reject connections
	}
	ob.publisher.publishLocked(func(r *pgcluster.Report) { r.LastError = err.Error() })
	return probeInterval
}

// publishObservation publishes o unless it is stale. The argument generation is the value, at the start of the probe, of a counter
// that postmaster.Postmaster increments to invalidate running probes. The observation is stale if that counter has changed.
func (ob *observer) publishObservation(o observation, generation uint64) {
	ob.publisher.mu.Lock()
	defer ob.publisher.mu.Unlock()
	if !ob.postmaster.IsCurrent(generation) {
		return
	}
	ob.publisher.lastResponse = time.Now()
	if o.position.LSN > ob.publisher.report.Position.LSN+idleWALBytes {
		ob.publisher.lastActivity = ob.publisher.lastResponse
	}
	ob.flushLatency.record(ob.publisher.lastResponse, o.position.LSN, o.senders)
	ob.publisher.health.streamed.recordReceived(o.receiver.Streaming, o.written, o.flushed)
	ob.publisher.publishLocked(func(r *pgcluster.Report) {
		if !r.Running() {
			r.RunsSince = time.Now().UTC()
		}
		r.Process = pgcluster.ProcessRunning
		r.Role = o.role
		r.Position, r.PositionKnown = o.position, o.known
		r.Replayed, r.Delaying, r.Snapshot = o.replayed, o.delaying, o.snapshot
		r.Lineage = o.lineage
		r.Receiver.Streaming, r.Receiver.HeardAgo = o.receiver.Streaming, o.receiver.HeardAgo
		r.Senders = o.senders
		describeSite(r, o.lastCommit)
		r.SyncNames = o.syncNames
		if ob.state.get().Settings.Arming {
			r.SyncNames = "" // the rule is not yet in effect for every backend
		}
		if ob.orders.order.Kind == pgcluster.OrderLead && r.SyncNames != ob.orders.order.Sync.Names() {
			r.Order.SyncSeq = 0 // until the rule is confirmed again
			ob.rules.setProof(ruleProof{})
		}
		r.LastError = ""
	})
	// Reconcile immediately if commits may be waiting for the wrong standbys, or if a standby was promoted manually.
	urgent := ob.orders.order.Kind == pgcluster.OrderLead || o.role == pgcluster.RolePrimary
	if urgent && ob.publisher.report.Order.Done && !isSatisfied(ob.orders.order, ob.publisher.report) {
		ob.orders.wakeUp()
	}
}

// observeSQL returns, in this order: whether the server is in recovery; a primary's flush LSN and hexadecimal timeline; a
// standby's receive and replay LSNs; synchronous_standby_names; whether a walreceiver streams; the seconds since its last
// message; its written LSN; the time of the last replayed commit; the bounds of the statement's snapshot;
// and whether a replay delay is holding back replay. The last column is checked only if $1 is true.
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
       pg_last_xact_replay_timestamp(),
       pg_snapshot_xmin(pg_current_snapshot())::text::int8, pg_snapshot_xmax(pg_current_snapshot())::text::int8,
       CASE WHEN $1 THEN EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay') ELSE false END`

// observe queries the server for all fields of an observation.
func (ob *observer) observe(ctx context.Context, conn *pgx.Conn) (observation, error) {
	var (
		o                                   observation
		recovering                          bool
		flushed, timeline, received, replay string
		written                             string
		secondsSinceMessage                 float64
	)
	// Read the senders first. A sender that is no longer synchronous has then acknowledged nothing beyond the position
	// that is read afterwards. Shrinking the sync set relies on this.
	var b pgx.Batch
	b.Queue(sendersSQL).Query(func(rows pgx.Rows) error {
		var err error
		o.senders, err = ob.scanSenders(rows)
		return err
	})
	self, _ := ob.members.member(ob.members.self)
	b.Queue(observeSQL, self.Delay > 0).QueryRow(func(row pgx.Row) error {
		return row.Scan(&recovering, &flushed, &timeline, &received, &replay,
			&o.syncNames, &o.receiver.Streaming, &secondsSinceMessage, &written, &o.lastCommit, &o.snapshot.Oldest, &o.snapshot.Next, &o.delaying)
	})
	err := conn.SendBatch(ctx, &b).Close()
	if err != nil {
		return o, fmt.Errorf("probe PostgreSQL: %w", err)
	}
	o.known = true
	if recovering {
		o.role = pgcluster.RoleStandby
		o.syncNames = "" // the rule applies only on a primary
		o.receiver.HeardAgo = max(0, time.Duration(secondsSinceMessage*float64(time.Second)))
		if o.written, err = pgcluster.ParseLSN(written); err == nil {
			err = ob.locateStandby(&o, received, replay)
		}
	} else {
		o.role, o.snapshot = pgcluster.RolePrimary, pgcluster.Snapshot{}
		err = locatePrimary(&o, flushed, timeline)
	}
	if err != nil {
		return o, fmt.Errorf("probe PostgreSQL: %w", err)
	}
	o.lineage, err = ob.lineageOf(o.position.Timeline)
	return o, err
}

// locatePrimary sets o.position from a primary's flush LSN and hexadecimal timeline.
func locatePrimary(o *observation, flushed, timeline string) error {
	var err error
	if o.position.LSN, err = pgcluster.ParseLSN(flushed); err != nil {
		return err
	}
	o.position.Timeline, err = wal.ParseTimeline(timeline, 16)
	return err
}

// locateStandby sets the positions in o from a standby's receive and replay LSNs.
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
	// If the timeline cannot be read, for example while the WAL file is being replaced, this probe reports the position
	// as unknown.
	if o.position.Timeline, err = ob.wal.TimelineAt(o.position.LSN); err != nil {
		o.known = false
	}
	return nil
}

// lineageOf returns the lineage of timeline t. A history file never changes, so it reuses the last reported lineage. An
// empty lineage is not reused, because the file may not have existed yet.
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

// senderRow is a row of sendersSQL, which describes one walsender. Lag is the replay lag in seconds.
type senderRow struct {
	Name      string  `db:"application_name"`
	Streaming bool    `db:"streaming"`
	Priority  int     `db:"sync_priority"`
	Flushed   string  `db:"flushed"`
	Replayed  string  `db:"replayed"`
	Lag       float64 `db:"lag"`
	Slot      string  `db:"slot"`
}

// scanSenders returns the members that stream from this node, excluding running clones. Slots are named after the epoch,
// which is the current term of the primary. A member that does not hold its slot of the current epoch is reported as
// not streaming and without flushed WAL, because its walsender is about to be terminated.
func (ob *observer) scanSenders(rows pgx.Rows) ([]pgcluster.Sender, error) {
	found, err := pgx.CollectRows(rows, pgx.RowToStructByName[senderRow])
	if err != nil {
		return nil, fmt.Errorf("read pg_stat_replication: %w", err)
	}
	led := ob.state.get().Led
	if s := ob.state.get().Settings; s.IsRelay() {
		led = s.Stream
	}
	var senders []pgcluster.Sender
	for _, row := range found {
		s := pgcluster.Sender{
			Node:         pgcluster.NodeID(row.Name),
			Streaming:    row.Streaming,
			SyncPriority: row.Priority,
			ReplayLag:    time.Duration(row.Lag * float64(time.Second)),
		}
		m, ok := ob.members.member(s.Node)
		if strings.HasPrefix(row.Name, pgcluster.RelayPrefix) && row.Slot == pgcluster.SlotName(led, pgcluster.OtherSite) {
			s.Node = pgcluster.OtherSite
		} else if !ok {
			continue
		}
		s.ReplayLag = max(0, s.ReplayLag-m.Delay) // an intentional delay is not lag
		if s.Flushed, err = pgcluster.ParseLSN(row.Flushed); err != nil {
			return nil, fmt.Errorf("read pg_stat_replication: %w", err)
		}
		if s.Replayed, err = pgcluster.ParseLSN(row.Replayed); err != nil {
			return nil, fmt.Errorf("read pg_stat_replication: %w", err)
		}
		if row.Slot != pgcluster.SlotName(led, s.Node) {
			s.Streaming, s.Flushed = false, 0
		}
		senders = append(senders, s)
	}
	return senders, nil
}
