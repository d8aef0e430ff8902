package major_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/major"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

type fixture struct {
	t     *testing.T
	dir   string
	owner userfs.Owner
	pg    installed.PostgreSQL
}

type server struct {
	*major.RollbackServer

	b fixture
}

func (b fixture) newServer(name string) server {
	return server{&major.RollbackServer{Workspace: major.Workspace{Owner: b.owner, Dir: filepath.Join(b.dir, name+".run")}, Data: filepath.Join(b.dir, name)}, b}
}

func (s server) dsn() string {
	return fmt.Sprintf("host=%s port=%d user=postgres", s.Dir, major.Port)
}

func (s server) withConn(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, s.dsn()+" dbname="+database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return do(conn)
}

func (s server) start(upstream *server) {
	s.b.t.Helper()
	settings := map[string]string{"shared_buffers": "16MB", "wal_retrieve_retry_interval": "50ms"}
	if upstream != nil {
		settings["primary_conninfo"] = upstream.dsn()
	}
	testkit.NoError(s.b.t, s.Start(s.b.t.Context(), s.b.pg, settings))
	s.b.t.Cleanup(func() { testkit.NoError(s.b.t, s.Stop(context.WithoutCancel(s.b.t.Context()), 0)) })
	s.awaitCondition("SELECT true")
}

func (s server) awaitCondition(sql string) {
	s.b.t.Helper()
	testkit.NoError(s.b.t, poll.Until(s.b.t.Context(), 10*time.Millisecond, func(ctx context.Context) (ok bool, _ error) {
		if !s.IsRunning() {
			return false, fmt.Errorf("%s: %s", s.Data, s.LogTail())
		}
		_ = s.withConn(ctx, "postgres", func(c *pgx.Conn) error { return c.QueryRow(ctx, sql).Scan(&ok) }) // The server may still be starting.
		return ok, nil
	}))
}

func (s server) exec(statements ...string) {
	s.b.t.Helper()
	for _, sql := range statements {
		testkit.NoError(s.b.t, s.withConn(s.b.t.Context(), "postgres", func(c *pgx.Conn) error { _, err := c.Exec(s.b.t.Context(), sql); return err }))
	}
}

func (s server) stop() wal.Control {
	s.b.t.Helper()
	testkit.NoError(s.b.t, s.Stop(s.b.t.Context(), time.Hour))
	c, err := wal.ReadControl(s.b.t.Context(), s.Owner, s.b.pg.Dir, s.Data)
	testkit.NoError(s.b.t, err)
	return c
}

func (s server) hashFiles() map[string][sha256.Size]byte {
	all := map[string][sha256.Size]byte{}
	testkit.NoError(s.b.t, fs.WalkDir(os.DirFS(s.Data), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(s.Data, path))
		all[path] = sha256.Sum256(content)
		return err
	}))
	return all
}

// pg_upgrade accepts the same version as source and target, so the test needs only one PostgreSQL installation.
func TestConversion(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), fixture{t: t, dir: pgtest.Dir(t)}
	var err error
	b.owner.Credential, err = pgtest.Credential()
	testkit.NoError(b.t, err)
	b.pg, err = installed.Criteria{Dir: pgtest.BinDir(t)}.Find()
	testkit.NoError(b.t, err)
	_, err = pgtemp.NewServer(b.dir, "p", "")
	testkit.NoError(b.t, err)
	primary, source, other := b.newServer("p"), b.newServer("a"), b.newServer("b")
	primary.start(nil)
	primary.exec("CREATE TABLE t (n serial PRIMARY KEY, m text)", "INSERT INTO t (m) SELECT md5(i::text) FROM generate_series(1, 5000) i",
		"VACUUM FULL pg_attribute", "SELECT lo_from_bytea(4711, 'x')", "CREATE UNLOGGED TABLE u (n int)", "ALTER SYSTEM SET work_mem = '7MB'")
	testkit.NoError(b.t, b.owner.ReplaceUnsynced(filepath.Join(primary.Data, "server.crt"), []byte("mine")))
	for _, s := range []server{source, other} {
		testkit.NoError(b.t, s.Copy(ctx, b.pg, primary.dsn(), s.Data+".copy"))
		s.start(&primary)
	}
	fresh, linked := b.newServer("a.new"), b.newServer("b.new")
	c := major.Conversion{Workspace: fresh.Workspace, Old: b.pg, New: b.pg, Data: source.Data, LinkedCopy: source.Data + ".twin", NewData: fresh.Data}
	testkit.NoError(b.t, c.Prepare(ctx, source.withConn, "postgres"))
	primary.exec("CREATE TABLE later AS SELECT 1 AS n", "DELETE FROM t WHERE n > 4000")
	primary.awaitCondition("SELECT count(*) = 2 FROM pg_stat_replication WHERE state = 'streaming'")
	end, _, err := wal.In(primary.Data, b.owner).End(primary.stop())
	testkit.NoError(b.t, err)
	var control wal.Control
	for _, s := range []server{other, source} {
		s.awaitCondition(fmt.Sprintf("SELECT pg_last_wal_replay_lsn() >= '%s'", end.LSN))
		if control = s.stop(); !wal.In(s.Data, b.owner).StoppedAt(control, end) {
			t.Fatalf("%s has stopped at %+v, want %v", s.Data, control, end)
		}
	}

	before, beforeOther := source.hashFiles(), other.hashFiles()
	testkit.NoError(b.t, c.Convert(ctx, control, end.LSN, func(string) {}))
	var pack bytes.Buffer
	testkit.NoError(b.t, major.Pack(b.owner, source.Data, fresh.Data, &pack))
	if err := major.Unpack(b.owner, other.Data, linked.Data, bytes.NewReader(pack.Bytes()[:pack.Len()/2])); err == nil {
		t.Error("Unpack accepted a truncated archive")
	}
	testkit.NoError(b.t, major.Remove(ctx, b.owner, linked.Data))
	testkit.NoError(b.t, major.Unpack(b.owner, other.Data, linked.Data, &pack))
	if !maps.Equal(before, source.hashFiles()) || !maps.Equal(beforeOther, other.hashFiles()) {
		t.Error("the original data directories were modified")
	}

	fresh.start(nil)
	linked.start(&fresh)
	fresh.exec("CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'",
		"CREATE TABLE odd AS SELECT generate_series(1, 100000) AS n", "CREATE INDEX ON odd (f(n))", // Analyze processes this table first, because it is the largest.
		"CREATE OR REPLACE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN gone(); END'")
	if err := major.Analyze(ctx, fresh.withConn, "postgres", false); !errors.Is(err, major.ErrTables) || !strings.Contains(err.Error(), "odd") {
		t.Errorf("Analyze() = %v, want the one table named", err)
	}
	fresh.awaitCondition("SELECT analyze_count = 1 FROM pg_stat_user_tables WHERE relname = 't'") // Analyze continued after the failure.
	fresh.exec("DROP TABLE odd")
	testkit.NoError(b.t, major.Analyze(ctx, fresh.withConn, "postgres", true))
	fresh.exec("INSERT INTO u VALUES (1)", "INSERT INTO t (m) VALUES ('new')")
	linked.awaitCondition("SELECT count(*) = 1 FROM t WHERE m = 'new'")
	var got string
	var paths []string
	testkit.NoError(b.t, linked.withConn(ctx, "postgres", func(c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT concat_ws(' ', count(*), max(n) > 5000, (SELECT n FROM later), lo_get(4711), current_setting('work_mem'), pg_read_file('server.crt'),
			(SELECT count(*) FROM pg_stats WHERE tablename = 't')),
			ARRAY[pg_relation_filepath('t'), pg_relation_filepath('pg_largeobject'), pg_relation_filepath('pg_largeobject_loid_pn_index')] FROM t`).Scan(&got, &paths)
	}))
	if want := `4001 t 1 \x78 7MB mine 2`; got != want {
		t.Errorf("the standby has %q, want %q", got, want)
	}
	for _, path := range paths {
		b.expectLinked(filepath.Join(source.Data, path), filepath.Join(fresh.Data, path))
		b.expectLinked(filepath.Join(other.Data, path), filepath.Join(linked.Data, path))
	}
}

func (b fixture) expectLinked(old, upgraded string) {
	b.t.Helper()
	was, _ := os.Stat(old)
	if is, err := os.Stat(upgraded); err != nil || !os.SameFile(was, is) {
		b.t.Errorf("%s is a copy of %s, not a link: %v", upgraded, old, err)
	}
}
