package agent

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/isolated"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// LostWrites saves the rows that a forced failover or the promotion of a site has lost. See docs/internals/decisions/lost-writes.md.
type LostWrites interface {
	// IsSaved reports whether Save has succeeded for the history with the given ID.
	IsSaved(id string) bool
	// Save reads the rows of a history from conn, and saves them durably.
	Save(ctx context.Context, conn *pgx.Conn, h lostwrites.History) error
}

// saveLostWrites saves the acknowledged writes that a rewind or a clone would discard. The server must be stopped.
func (j *joiner) saveLostWrites(ctx context.Context, o pgcluster.Order) error {
	if j.lostWrites == nil || len(o.Forks) == 0 || o.Superseded || !j.data.IsConsistent() {
		return nil
	}
	d, err := j.storage.inspect(ctx)
	if err != nil && j.storage.damage() != "" {
		d, err = j.storage.inspectDamaged()
	}
	if err == nil {
		err = j.saveLostHistory(ctx, o, d)
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("cannot save the acknowledged writes that only this node may have: %w; the data directory is intact, so fix the cause and xpd will retry, "+
			"or run pgctl reclone --discard %s to rejoin without these writes", err, j.self)
	}
	return err
}

// saveLostHistory saves the lost rows of the stopped data d, and spools the lost WAL for the backup repositories.
func (j *joiner) saveLostHistory(ctx context.Context, o pgcluster.Order, d stoppedData) error {
	fork, diverges := wal.FindFork(o.Lineage, d.lineage, o.Reclone || d.role == pgcluster.RolePrimary)
	lost, isLossy := pgcluster.FindLostHistory(o.Forks, fork)
	if !diverges || !isLossy {
		return nil
	}
	h := lostwrites.History{
		ID:   fmt.Sprintf("%s-%d-%s", j.self, d.lineage.Current(), strings.ReplaceAll(fork.LSN.String(), "/", "_")),
		Fork: fork.String(), Epoch: o.Stamp.Epoch, FirstLost: lost.Snapshot.Next,
	}
	if end, isKnown := j.wal.FindEnd(d.control, d.lineage); isKnown && end <= fork.LSN {
		return nil
	}
	if !j.lostWrites.IsSaved(h.ID) {
		j.publisher.setStep("saving the writes that the new primary lacks")
		var err error
		if h.Unfinished, err = j.listUncommitted(ctx, o.Upstream, lost.Snapshot); err != nil {
			return err
		}
		if err := j.readIsolated(ctx, d.role, func(ctx context.Context, conn *pgx.Conn) error { return j.lostWrites.Save(ctx, conn, h) }); err != nil {
			return err
		}
	}
	// The cluster may have reused the number of a later timeline, so only the fork's timeline is archived.
	if d, err := j.storage.inspect(ctx); err == nil && d.role == pgcluster.RolePrimary && d.known && d.position.Timeline == fork.Timeline {
		j.archive.SpoolLost(ctx, fork, d.position.LSN)
	}
	return nil
}

// listUncommitted returns the transactions within a snapshot's bounds whose commits the upstream lacks, or no longer remembers.
func (j *joiner) listUncommitted(ctx context.Context, upstream pgcluster.NodeID, s pgcluster.Snapshot) (ids []uint64, err error) {
	conn, err := j.dialer.connectTo(ctx, upstream)
	if err != nil {
		return nil, err
	}
	defer closeConn(ctx, conn)
	const sql = `SELECT ARRAY(SELECT id FROM generate_series($1::int8, $2::int8 - 1) id WHERE pg_xact_status(id::text::xid8) IS DISTINCT FROM 'committed')`
	if err := conn.QueryRow(ctx, sql, s.Oldest, s.Next).Scan(&ids); err != nil {
		return nil, fmt.Errorf("query the status of transactions on %s: %w", upstream, err)
	}
	return ids, nil
}

// readIsolated calls read with a connection to the database xpd in the node's stopped data, which keeps its role.
func (j *joiner) readIsolated(ctx context.Context, role pgcluster.Role, read func(context.Context, *pgx.Conn) error) error {
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	admin, err := j.dialer.localConfig()
	if err != nil {
		return err
	}
	admin.Host = j.paths.isolatedSockets()
	reader := admin.Copy() // A superuser must not read tables that another role could have replaced with views.
	reader.User, reader.Database, reader.RuntimeParams = ServiceRole, Database, pgcluster.SessionSettings("xpd_lost_writes")
	maps.Copy(reader.RuntimeParams, j.dialer.version().SessionSettings(false))
	steps := []func() error{
		j.postmaster.RemoveLocks, j.conf.write,
		func() error { return j.owner.RemoveAll(admin.Host) }, func() error { return j.owner.Mkdir(admin.Host) },
	}
	if role == pgcluster.RoleStandby {
		steps = append(steps, j.data.MarkStandby)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	defer j.server.refreshStopped(ctx, false, "")
	return isolated.Server{
		Program: filepath.Join(j.binDir(), "postgres"),
		Args:    append([]string{"-D", j.paths.data, "-c", "config_file=" + j.paths.conf.Config()}, j.paths.conf.Arguments()...),
		Env:     j.userSettings.Adopted().Variables(), Dir: j.paths.pg, Credential: j.owner.Credential,
		IsStandby: role == pgcluster.RoleStandby, Admin: admin, Reader: reader,
	}.Read(ctx, read)
}
