package backups_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// bed is a test cluster with helpers that run pgctl and SQL.
type bed struct {
	*localcluster.Cluster

	t       *testing.T
	baseDir string // a directory that PostgreSQL's user can access
}

const allCredentials = "backup-passphrase = correct horse\ns3.id = " + s3test.ID + "\ns3.secret = " + s3test.Secret + "\n"

// newBed returns a cluster that has not been started.
func newBed(t *testing.T, o localcluster.Options) *bed {
	t.Helper()
	if _, err := exec.LookPath("pgbackrest"); err != nil || testing.Short() {
		t.Skip("it needs pgBackRest, and minutes: make test-servers runs it")
	}
	c := clustertest.Open(t, o)
	b := &bed{Cluster: c, t: t, baseDir: filepath.Dir(c.Dir())}
	b.writeCredentials(allCredentials)
	return b
}

func (b *bed) start() *bed {
	b.t.Helper()
	testkit.NoError(b.t, b.Start())
	b.ready()
	return b
}

func (b *bed) timeoutContext() context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), faulttest.Patience)
	b.t.Cleanup(cancel)
	return ctx
}

func (b *bed) ready() {
	b.t.Helper()
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
}

func (b *bed) writeCredentials(text string) {
	b.t.Helper()
	clustertest.WriteCredentials(b.t, b.Cluster, text)
}

// programEnv returns the environment in which xpd and pgctl use the test's cluster.
func (b *bed) programEnv() []string {
	return slices.Concat(os.Environ(), b.Env(), []string{"TZ=UTC", "XPD_SECRET_FILE=" + filepath.Join(b.Dir(), "secret")})
}

// runProgram runs xpd or pgctl with typed as its standard input, and returns the combined output and the exit code. It
// fails the test if the output contains a secret.
func (b *bed) runProgram(program, typed string, args ...string) (string, int) {
	b.t.Helper()
	cmd := exec.CommandContext(b.t.Context(), clustertest.Program(b.t, program), args...)
	cmd.Env = b.programEnv()
	cmd.Stdin = strings.NewReader(typed)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		b.t.Fatal(err)
	}
	if strings.Contains(string(out), s3test.Secret) || strings.Contains(string(out), "horse") {
		b.t.Errorf("%s %s shows a key", program, args)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// expect runs pgctl, and checks the exit code and that the output contains each string in says.
func (b *bed) expect(code int, args []string, says ...string) {
	b.t.Helper()
	out, got := b.runProgram("pgctl", "", args...)
	b.t.Logf("$ pgctl %s\n%s", strings.Join(args, " "), out)
	if got != code {
		b.t.Fatalf("exit code %d, want %d", got, code)
	}
	for _, words := range says {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
			b.t.Fatalf("the output does not contain %q", words)
		}
	}
}

func (b *bed) pgctl(args ...string) {
	b.t.Helper()
	b.expect(0, args)
}

func (b *bed) await(what string, ok func() bool) {
	b.t.Helper()
	if err := poll.Until(b.timeoutContext(), 200*time.Millisecond, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		doctor, _ := b.runProgram("pgctl", "", "doctor")
		b.t.Fatalf("no %s: %v\n%s", what, err, doctor)
	}
}

func (b *bed) client() *client.Client {
	b.t.Helper()
	c, err := b.Client()
	testkit.NoError(b.t, err)
	return c
}

// awaitRun waits for a successful job of the given kind that began after the given time, and returns it.
func (b *bed) awaitRun(kind pgcluster.JobKind, after time.Time) failover.BackupRun {
	b.t.Helper()
	return b.awaitRunIn(0, kind, after)
}

// awaitRunIn is like awaitRun, but for one repository.
func (b *bed) awaitRunIn(repository int, kind pgcluster.JobKind, after time.Time) failover.BackupRun {
	b.t.Helper()
	var good failover.BackupRun
	c := b.client().Backups()
	b.await("job "+string(kind), func() bool {
		s, _ := c.Status(b.timeoutContext())
		_, good = s.Last(repository, kind)
		return good.Began.After(after)
	})
	return good
}

// awaitFinding waits until the output of pgctl doctor contains code or, if there is false, no longer contains code.
func (b *bed) awaitFinding(code string, there bool) {
	b.t.Helper()
	b.await(fmt.Sprintf("%s %v", code, there), func() bool {
		out, _ := b.runProgram("pgctl", "", "--json", "doctor")
		return json.Valid([]byte(out)) && strings.Contains(out, code) == there
	})
}

func (b *bed) primary() pgcluster.NodeID {
	b.t.Helper()
	id, err := b.Primary(b.timeoutContext())
	testkit.NoError(b.t, err)
	return id
}

// sql runs statements on the primary, each in its own transaction.
func (b *bed) sql(statements ...string) {
	b.t.Helper()
	conn, err := b.Admin(b.timeoutContext(), b.primary())
	testkit.NoError(b.t, err)
	defer conn.Close(b.t.Context())
	for _, s := range append([]string{"SET synchronous_commit = on"}, statements...) {
		_, err := conn.Exec(b.t.Context(), s)
		testkit.NoError(b.t, err)
	}
}

func queryNode[T any](b *bed, id pgcluster.NodeID, sql string) T {
	b.t.Helper()
	conn, err := b.Admin(b.timeoutContext(), id)
	testkit.NoError(b.t, err)
	defer conn.Close(b.t.Context())
	var v T
	testkit.NoError(b.t, conn.QueryRow(b.t.Context(), sql).Scan(&v))
	return v
}

const ordersSQL = "SELECT coalesce(string_agg(DISTINCT what, ' ' ORDER BY what), '') FROM public.orders"

// insertOrders inserts orders with the label what, and completes the WAL segment.
func (b *bed) insertOrders(what string) {
	b.t.Helper()
	b.sql("CREATE TABLE IF NOT EXISTS public.orders (id serial PRIMARY KEY, what text)",
		"INSERT INTO public.orders (what) SELECT '"+what+"' FROM generate_series(1, 100)", "SELECT pg_switch_wal()")
}

// awaitNextSecond waits for the next full second and returns it, as a restore target that is later than all commits so far.
func (b *bed) awaitNextSecond() string {
	b.t.Helper()
	at := time.Now().Truncate(time.Second).Add(time.Second)
	b.await("next second", func() bool { return time.Now().After(at) })
	return at.UTC().Format(time.DateTime)
}

// restoreAndReadOrders restores to a separate directory, and returns the orders in the restored copy.
func (b *bed) restoreAndReadOrders(args ...string) string {
	b.t.Helper()
	dir := filepath.Join(b.baseDir, "look")
	b.pgctl(append([]string{"restore", "--to", dir}, args...)...)
	conn, err := pgx.Connect(b.t.Context(), "user=xpd_admin port=5432 dbname="+queryNode[string](b, b.primary(), "SELECT current_database()")+" host="+dir)
	testkit.NoError(b.t, err)
	var orders string
	testkit.NoError(b.t, errors.Join(conn.QueryRow(b.t.Context(), ordersSQL).Scan(&orders), conn.Close(b.t.Context())))
	b.removeRestoredCopy(dir)
	return orders
}

func (b *bed) removeRestoredCopy(dir string) {
	b.t.Helper()
	pid := filepath.Join(dir, "data", "postmaster.pid")
	testkit.NoError(b.t, exec.Command("sh", "-c", `kill -QUIT $(head -1 "$0")`, pid).Run())
	b.await("end of the copy", func() bool { _, err := os.Stat(pid); return err != nil })
	testkit.NoError(b.t, os.RemoveAll(dir))
}

// makeRepositoryDir creates a directory for a repository.
func (b *bed) makeRepositoryDir() string {
	b.t.Helper()
	dir := filepath.Join(b.baseDir, "shared folder's 100%p")
	testkit.NoError(b.t, errors.Join(os.Mkdir(dir, 0o700), os.Chmod(dir, 0o777)))
	return dir
}
