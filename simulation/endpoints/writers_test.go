package endpoints_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The pauses of a writer. The programs in testdata use the same values.
const (
	writeInterval = 20 * time.Millisecond
	retryDelay    = 50 * time.Millisecond
)

var writerCount atomic.Int64

// writer commits numbered rows on one connection until its test ends, and reconnects after each error.
type writer struct {
	label string // the driver and the endpoint
	name  string // the value of orders.writer
	kind  pgcluster.EndpointKind

	mu           sync.Mutex
	acknowledged []int
	failures     []string
	lastCommit   time.Time
	longestPause time.Duration
}

func newWriter(driver string, kind pgcluster.EndpointKind) *writer {
	return &writer{label: fmt.Sprint(driver, " ", cmp.Or(kind, "direct")), name: fmt.Sprint("w", writerCount.Add(1)), kind: kind}
}

func (w *writer) recordCommit(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.acknowledged) > 0 {
		w.longestPause = max(w.longestPause, time.Since(w.lastCommit))
	}
	w.acknowledged, w.lastCommit = append(w.acknowledged, n), time.Now()
}

func (w *writer) recordFailure(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures = append(w.failures, text)
}

func (w *writer) listCommits() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.acknowledged)
}

// takeResults returns the errors and the longest time between two commits since the previous call.
func (w *writer) takeResults() (failures []string, pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	failures, pause, w.failures, w.longestPause = w.failures, w.longestPause, nil, 0
	return failures, pause
}

// repeatWrite calls write with increasing numbers until ctx ends.
func (w *writer) repeatWrite(ctx context.Context, write func(n int) error) {
	for n := 0; ctx.Err() == nil; n++ {
		if err := write(n); err != nil {
			w.recordFailure(err.Error())
			<-time.After(retryDelay)
		} else {
			w.recordCommit(n)
		}
		<-time.After(writeInterval)
	}
}

// runInBackground makes the test wait for f, which must return when the test's context ends.
func runInBackground(t *testing.T, f func()) {
	t.Helper()
	var wg sync.WaitGroup
	wg.Go(f)
	t.Cleanup(wg.Wait)
}

func (c *cluster) canPrepare(kind pgcluster.EndpointKind) bool {
	return kind != pooled || c.endpointsOf("n1").PreparedStatements
}

func (c *cluster) startPgx(t *testing.T, kind pgcluster.EndpointKind, dsn string) *writer {
	t.Helper()
	if !c.canPrepare(kind) {
		dsn += "&default_query_exec_mode=exec"
	}
	w, ctx := newWriter("pgx", kind), t.Context()
	runInBackground(t, func() {
		var conn *pgx.Conn
		w.repeatWrite(ctx, func(n int) (err error) {
			if conn == nil || conn.IsClosed() {
				if conn, err = pgx.Connect(ctx, dsn); err != nil {
					return err
				}
			}
			err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", w.name, n)
				return err
			})
			if err != nil {
				conn.Close(ctx)
			}
			return err
		})
		if conn != nil {
			conn.Close(ctx)
		}
	})
	return w
}

func (w *writer) startProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr, cmd.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	testkit.NoError(t, err)
	testkit.NoError(t, cmd.Start())
	runInBackground(t, func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var n int
			if _, err := fmt.Sscanf(lines.Text(), "ok %d", &n); err == nil {
				w.recordCommit(n)
			} else {
				w.recordFailure(lines.Text())
			}
		}
		_ = cmd.Wait() // The end of the test kills the program.
	})
}

// startDrivers starts one writer for each driver, with the connection strings from pgctl dsn.
func (c *cluster) startDrivers(t *testing.T, kind pgcluster.EndpointKind) []*writer {
	t.Helper()
	dsn, python, java := c.clusterDSN(t, kind, "uri"), newWriter("psycopg", kind), newWriter("JDBC", kind)
	python.startProgram(t, "/usr/bin/python3", "testdata/writer.py", dsn, python.name, strconv.FormatBool(c.canPrepare(kind)))
	java.startProgram(t, "java", "-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", "/usr/share/java/postgresql.jar", "testdata/Writer.java",
		c.clusterDSN(t, kind, "jdbc"), java.name)
	return []*writer{c.startPgx(t, kind, dsn), python, java}
}

// awaitProgress waits until each writer has committed more rows.
func awaitProgress(t *testing.T, writers []*writer) {
	t.Helper()
	goals := map[*writer]int{}
	for _, w := range writers {
		goals[w] = len(w.listCommits()) + 10
	}
	for w, goal := range goals {
		testkit.AwaitSuccess(t, w.label+" commits", func(context.Context) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if len(w.acknowledged) < goal {
				return fmt.Errorf("the last errors are %q", w.failures[max(0, len(w.failures)-3):])
			}
			return nil
		})
	}
}

func checkNoPooledErrors(t *testing.T, writers []*writer) {
	t.Helper()
	awaitProgress(t, writers)
	for _, w := range writers {
		if failures, _ := w.takeResults(); w.kind == pooled && len(failures) > 0 {
			t.Errorf("%s got errors: %q", w.label, failures)
		}
	}
}

func (c *cluster) checkNothingLost(t *testing.T, writers []*writer) {
	t.Helper()
	conn := connect(t, c.clusterDSN(t, direct, "uri"))
	for _, w := range writers {
		var lost []int
		const sql = "SELECT ARRAY(SELECT unnest($2::int[]) EXCEPT SELECT n FROM orders WHERE writer = $1)"
		testkit.NoError(t, conn.QueryRow(t.Context(), sql, w.name, w.listCommits()).Scan(&lost))
		if len(lost) > 0 {
			t.Errorf("%s lost the acknowledged rows %v", w.label, lost)
		}
	}
}
