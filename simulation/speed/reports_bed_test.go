package speed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// engineDisk is the disk budget of xpd's engines and of the baseline's engine, in bytes.
const engineDisk = 32 << 30

// reportBench is a run of TestReports.
type reportBench struct {
	t        *testing.T
	units    int
	each     time.Duration // the duration of the parts "live" and "steady"
	rate     float64       // sessions per second
	selected []string      // the names of the parts
	began    time.Time

	dir     string
	program string // the engine
	cluster *localcluster.Cluster
	nodes   []reportNode
	pool    *pgxpool.Pool // superuser connections to the primary

	engineMemory int64 // the default memory limit of the nodes' engines, which the baseline's engine gets too

	description string
	rows        []string
	peakMemory  float64 // in bytes
}

type reportNode struct{ url, metricsURL, copyDir string }

// open starts the servers, and fills the database unless an earlier run has done so.
func (b *reportBench) open(isSingle bool) (isNew bool) {
	root, kind, nodes := os.Getenv("DIR"), "cluster", 3
	if root == "" {
		root = pgtest.Dir(b.t)
	}
	if isSingle {
		kind, nodes = "node", 1
	}
	root, err := filepath.Abs(root)
	testkit.NoError(b.t, err)
	b.dir, b.program = filepath.Join(root, fmt.Sprint(kind, "-", b.units)), enginetest.Program(b.t)
	marker := filepath.Join(b.dir, "filled")
	isNew = resetUnlessMarked(b.t, marker)
	b.startCluster(nodes)
	b.pinResults()
	b.awaitEngines()
	if isNew {
		b.fill()
		b.forgetResults()
		testkit.NoError(b.t, os.WriteFile(marker, nil, 0o600))
	} else if !isSingle {
		b.setChangeLog("ENABLE")
		b.exec(`DROP TABLE IF EXISTS event_older`)
		b.exec(`SET LOCAL session_replication_role = replica;
DELETE FROM assignment WHERE run_id IN ` + importedRunsSQL + `; DELETE FROM exposure WHERE run_id IN ` + importedRunsSQL)
		b.exec(`VACUUM assignment, exposure`)
	}
	b.description = fmt.Sprintf("%s users, %s and the load generator on %s, PostgreSQL %s", words.Count(int(b.queryNumber(`SELECT count(*) FROM unit`))),
		words.CountNoun(len(b.nodes), "node"), words.CountNoun(runtime.NumCPU(), "CPU"), pgtest.Major(b.t))
	b.logf("%s", b.description)
	return isNew
}

// resetUnlessMarked replaces the directory of the file marker with an empty directory, unless that file exists.
func resetUnlessMarked(t *testing.T, marker string) (isEmpty bool) {
	t.Helper()
	if _, err := os.Stat(marker); !os.IsNotExist(err) {
		testkit.NoError(t, err)
		return false
	}
	testkit.NoError(t, os.RemoveAll(filepath.Dir(marker)))
	testkit.NoError(t, os.MkdirAll(filepath.Dir(marker), 0o755))
	return true
}

func (b *reportBench) startCluster(nodes int) {
	t, ctx := b.t, b.t.Context()
	t.Setenv("XPD_REPORT_ENGINE", b.program)
	b.engineMemory = testkit.Must(hostfacts.Read(b.dir, b.dir))(t).Memory / int64(nodes) / 6
	t.Setenv("XPD_REPORT_ENGINE_DISK_MB", strconv.Itoa(engineDisk>>20))
	c, err := localcluster.Open(localcluster.Options{
		Dir: filepath.Join(b.dir, "c"), Binary: clustertest.Program(t, "xpd"), Nodes: nodes, SingleNode: nodes == 1,
		PGBin: pgtest.BinDir(t), PGUser: "postgres", KeepPostgres: true,
	})
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, c.Stop(context.WithoutCancel(ctx))) })
	testkit.NoError(t, c.Start())
	testkit.NoError(t, c.WaitReady(ctx))
	primary, err := c.Primary(ctx)
	testkit.NoError(t, err)
	admin, err := c.Admin(ctx, primary)
	testkit.NoError(t, err)
	defer admin.Close(ctx)
	b.cluster, b.pool = c, b.connect(admin.Config().ConnString()+" search_path=public statement_timeout=0 lock_timeout=0 idle_in_transaction_session_timeout=0")
	for i, m := range c.Members() {
		b.nodes = append(b.nodes, reportNode{c.URLs()[i], c.URLs()[i] + "/metrics", enginetest.Dir(c, m.ID)})
	}
}

func (b *reportBench) connect(dsn string) *pgxpool.Pool {
	pool, err := pgxpool.New(b.t.Context(), dsn+" pool_max_conns=16")
	testkit.NoError(b.t, err)
	b.t.Cleanup(pool.Close)
	return pool
}

func (b *reportBench) exec(sql string) {
	b.t.Helper()
	_, err := b.pool.Exec(b.t.Context(), sql)
	testkit.NoError(b.t, err)
}

func (b *reportBench) queryNumber(sql string, args ...any) (n float64) {
	b.t.Helper()
	testkit.NoError(b.t, b.pool.QueryRow(b.t.Context(), `SELECT (`+sql+`)::float8`, args...).Scan(&n))
	return n
}

func (b *reportBench) await(description string, ok func() bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 30*time.Minute)
	defer cancel()
	if err := poll.Until(ctx, 250*time.Millisecond, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		b.t.Fatalf("wait until %s: %v", description, err)
	}
}

// checkpoint waits until every server has replayed and written all changes.
func (b *reportBench) checkpoint() {
	testkit.NoError(b.t, b.pool.AcquireFunc(b.t.Context(), func(conn *pgxpool.Conn) error {
		return (&Bench{Cluster: b.cluster, admin: conn.Conn()}).checkpoint(b.t.Context(), func(*pgx.Conn) error { return nil })
	}))
}

func (b *reportBench) forgetResults() { b.exec(`DELETE FROM report_result`) }

// pinResults keeps xpd from refreshing the stored results, and reports whether any result was not pinned yet.
func (b *reportBench) pinResults() bool {
	tag, err := b.pool.Exec(b.t.Context(), `UPDATE report_result SET claimed_until = now() + interval '1 day', progress = NULL
WHERE claimed_until < now() + interval '1 hour'`)
	testkit.NoError(b.t, err)
	return tag.RowsAffected() > 0
}

// suspendRefresh waits until the cluster computes no more reports by itself. Deleting the results would not do, because the
// task for result alerts requests every report.
func (b *reportBench) suspendRefresh() {
	b.requestAllReports()
	b.awaitGuardrails()
	lastChange := time.Now()
	b.await("no report is being computed", func() bool {
		if b.pinResults() {
			lastChange = time.Now()
		}
		return time.Since(lastChange) > 3*time.Second // A computation updates its row every two seconds.
	})
}

// isGuardrailSQL selects the stored results that the guardrails act on.
const isGuardrailSQL = `request -> 'guardrails' IS NOT NULL AND request ->> 'experiment' ~ '^e[0-9]$'`

// awaitGuardrails waits until the guardrails of all experiments have a result, if the results are large enough to be stored.
func (b *reportBench) awaitGuardrails() {
	b.await("the guardrails have their results", func() bool {
		return b.queryNumber(`SELECT least(count(*), $1) - count(*) FILTER (WHERE `+isGuardrailSQL+`) FROM report_result WHERE result IS NOT NULL`, len(reportKeys)) <= 0
	})
}

// resumeRefresh replaces all stored results with the ten standard reports, which xpd then refreshes.
func (b *reportBench) resumeRefresh() {
	b.forgetResults()
	b.requestAllReports()
}

func (b *reportBench) readMetric(n reportNode, name string) float64 {
	metrics, err := fetchPage(b.t.Context(), n.metricsURL)
	testkit.NoError(b.t, err)
	value, err := enginetest.ParseMetric(string(metrics), name)
	testkit.NoError(b.t, err)
	return value
}

func (b *reportBench) awaitEngines() {
	for _, n := range b.nodes {
		b.await("the engine is ready", func() bool { return b.readMetric(n, "ready") == 1 })
	}
}

// rebuildCopies makes all nodes rebuild their copies, and waits until they have finished.
func (b *reportBench) rebuildCopies() {
	b.sampleMemory()
	builds := map[reportNode]float64{}
	for _, n := range b.nodes {
		builds[n] = b.readMetric(n, "builds_total")
	}
	b.exec(`DELETE FROM columnar_copy`)
	for _, n := range b.nodes {
		b.await("the copy is rebuilt", func() bool { return b.readMetric(n, "builds_total") > builds[n] })
	}
	b.awaitEngines()
}

// sampleMemory records the peak resident size of the running engines.
func (b *reportBench) sampleMemory() {
	for _, n := range b.nodes {
		pid, err := enginetest.FindPID(n.copyDir)
		if err != nil {
			continue // The engine is off.
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		testkit.NoError(b.t, err)
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var kibibytes float64
		_, err = fmt.Sscan(rest, &kibibytes)
		testkit.NoError(b.t, err)
		b.peakMemory = max(b.peakMemory, 1024*kibibytes)
	}
}

func (b *reportBench) fetchReport(ctx context.Context, key, query string) (r content.Report, err error) {
	body, err := fetchPage(ctx, b.nodes[0].url+"/v1/experiments/"+key+"/report"+query)
	if err == nil {
		err = json.Unmarshal(body, &r)
	}
	return r, err
}

// fetchPage sends a GET request as a browser with JavaScript does, and repeats the request while xpd is computing the result.
func fetchPage(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cookie", "xpd_zone=UTC")
	response, err := http.DefaultTransport.RoundTrip(request) // A redirect counts as a failure.
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil || response.StatusCode == http.StatusOK:
		return body, err
	case bytes.Contains(body, []byte("/problems/computing")):
		return fetchPage(ctx, url)
	}
	return nil, fmt.Errorf("GET %s: %s: %.500s", url, response.Status, body)
}
