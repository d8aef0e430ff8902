package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// tableSummary is the row count and checksum of a table's rows from the last 24 hours.
type tableSummary struct {
	rows int64
	sum  string
}

// testRestore runs a restore test. It summarizes the tables on this standby at a known WAL position, restores a backup
// to that position, and compares the tables. A single node has no standby, and a snapshot on a primary corresponds to no
// exact WAL position. The test then checks only the restored copy itself.
func (r *Runner) testRestore(ctx context.Context, s source, g Goal) (result pgcluster.JobResult, err error) {
	since := time.Now().Add(-24 * time.Hour)
	var at pgcluster.LSN
	var want []tableSummary
	s.progress("counting rows on " + string(r.Node))
	err = r.withNode(ctx, r.Node, func(conn *pgx.Conn) (err error) {
		if r.Node == g.Primary {
			var flushed string
			if err = conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text").Scan(&flushed); err == nil {
				at, err = pgcluster.ParseLSN(flushed)
			}
			return err
		}
		if at, err = beginSnapshot(ctx, conn); err == nil {
			want, err = summarizeTables(ctx, conn, r.Tables, since)
		}
		return err
	})
	if err == nil {
		err = r.flushWAL(ctx, s, g.Primary)
	}
	if err != nil {
		return result, err
	}
	plan, err := s.planRestore(ctx, pgcluster.RestoreTarget{Before: at, Timeline: g.Lineage.Current()}, nil)
	if err != nil {
		return result, err
	}
	result.Backup, result.Bytes = plan.backup.Name, plan.backup.Bytes
	dir := r.Beside(pgcluster.RestoredCopy(g.Job.ID))
	if err := errors.Join(r.owner.RemoveAll(dir), r.owner.Mkdir(dir)); err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, r.owner.RemoveAll(dir)) }()
	data := filepath.Join(dir, "data")
	restored, err := s.restore(ctx, plan, data, filepath.Join(dir, "tablespaces"))
	if err == nil {
		err = checkLiveTablespaces(r.owner, data, listTablespaces(r.owner, r.Data))
	}
	if err != nil {
		return result, err
	}
	srv := r.newServer(data, plan, restored, s.progress)
	srv.settings["fsync"] = "off"
	err = srv.recoverAndRun(ctx, func(ctx context.Context) (err error) {
		if result.Found, err = compareCopy(ctx, srv, r.Tables, since, want); err != nil {
			return fmt.Errorf("at %s: %w", at, err)
		}
		return runAmcheck(ctx, srv)
	})
	return result, err
}

// snapshotSQL pauses replay, takes a snapshot and resumes replay. It is sent as one message, so that replay resumes
// even if xpd exits in the middle.
const snapshotSQL = `
SELECT pg_wal_replay_pause();
DO $$ BEGIN
	FOR i IN 1..200 LOOP
		EXIT WHEN pg_get_wal_replay_pause_state() = 'paused';
		PERFORM pg_sleep(0.01);
	END LOOP;
END $$;
COMMIT;
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT pg_get_wal_replay_pause_state(), pg_last_wal_replay_lsn();
SELECT pg_wal_replay_resume()`

// beginSnapshot begins a transaction that sees exactly the commits before the returned WAL position.
func beginSnapshot(ctx context.Context, conn *pgx.Conn) (pgcluster.LSN, error) {
	var paused bool
	if err := conn.QueryRow(ctx, "SELECT pg_is_wal_replay_paused()").Scan(&paused); err != nil {
		return 0, fmt.Errorf("pause WAL replay: %w", err)
	}
	if paused {
		return 0, errors.New("cannot run the restore test, because WAL replay on this standby is already paused")
	}
	pauseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	results, err := conn.PgConn().Exec(pauseCtx, "BEGIN;"+snapshotSQL).ReadAll()
	if err != nil {
		_, _ = conn.Exec(pauseCtx, "ROLLBACK; SELECT pg_wal_replay_resume()") // fails only if the server is gone
		return 0, fmt.Errorf("pause WAL replay: %w", err)
	}
	row := results[len(results)-2].Rows[0]
	if string(row[0]) != "paused" {
		return 0, errors.New("cannot pause WAL replay on this standby for the restore test, because a query blocks replay")
	}
	return pgcluster.ParseLSN(string(row[1]))
}

func summarizeTables(ctx context.Context, conn *pgx.Conn, tables []Table, since time.Time) ([]tableSummary, error) {
	out := make([]tableSummary, len(tables))
	for i, t := range tables {
		sql := fmt.Sprintf("SELECT count(*), coalesce(sum(hashtextextended(t::text, 0)), 0)::text FROM %s t WHERE %s >= $1",
			pgx.Identifier{"public", t.Name}.Sanitize(), pgx.Identifier{t.Time}.Sanitize())
		if err := conn.QueryRow(ctx, sql, since).Scan(&out[i].rows, &out[i].sum); err != nil {
			return nil, fmt.Errorf("count the rows of table %s: %w", t.Name, err)
		}
	}
	return out, nil
}

// compareCopy summarizes the tables in the restored copy and compares them with want. It returns a description of the
// matching data, or an error that describes a difference. If want is nil, nothing is compared.
func compareCopy(ctx context.Context, srv server, tables []Table, since time.Time, want []tableSummary) (string, error) {
	srv.progress("counting rows in the restored copy")
	conn, err := srv.connect(ctx, pgconf.Database)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	got, err := summarizeTables(ctx, conn, tables, since)
	if err != nil {
		return "", err
	}
	return compareSummaries(tables, got, want)
}

func compareSummaries(tables []Table, got, want []tableSummary) (string, error) {
	var found []string
	for i, t := range tables {
		if want != nil && got[i] != want[i] {
			return "", fmt.Errorf("the last 24 hours of table %s differ: the restored copy has %d rows with checksum %s, but the standby had %d rows with checksum %s",
				t.Name, got[i].rows, got[i].sum, want[i].rows, want[i].sum)
		}
		found = append(found, words.CountNoun(got[i].rows, t.Name))
	}
	return strings.Join(found, ", "), nil
}

// runAmcheck checks every table and B-tree index of every database for corruption, with pg_amcheck.
func runAmcheck(ctx context.Context, srv server) error {
	srv.progress("checking tables and indexes")
	cmd := command(ctx, srv.owner, srv.dir, filepath.Join(srv.binDir, "pg_amcheck"),
		"-h", srv.dir, "-p", strconv.Itoa(serverPort), "-U", pgconf.AdminRole, "--maintenance-db", pgconf.Database, "--all", "--install-missing")
	cmd.Env = append(cmd.Env, "PGOPTIONS="+pgcluster.StartOptions(pgcluster.AdminSessionSettings("")))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("pg_amcheck: %w: %s", err, summarize(string(out)))
	}
	return nil
}
