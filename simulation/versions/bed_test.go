package versions_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// bed is a cluster that started on PostgreSQL 15, in a chroot that also has the target version.
type bed struct {
	*localcluster.Cluster

	t           *testing.T
	targetMajor string
	report      content.Report // the expected report of pastExperiment
	rows        string

	appChecksum *string // of the sample application, if it is installed; subtests share it
}

func startOnPostgres15(t *testing.T, o localcluster.Options) *bed {
	t.Helper()
	o.PGBin = "/usr/lib/postgresql/15/bin"
	return &bed{Cluster: startCluster(t, "15", o), t: t, targetMajor: os.Getenv("XPD_PG")}
}

func (b *bed) timeoutContext() context.Context {
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*faulttest.Patience)
	b.t.Cleanup(cancel)
	return ctx
}

// runProgram runs xpd or pgctl. It returns the standard output, both streams together, and the exit code.
func (b *bed) runProgram(name string, args ...string) (stdout, all string, code int) {
	cmd := exec.CommandContext(b.t.Context(), filepath.Join(filepath.Dir(os.Getenv(programEnvVar)), name), args...)
	cmd.Env = slices.Concat(os.Environ(), b.Env(), []string{"XPD_SERVER=" + b.URLs()[0], "XPD_SECRET_FILE=" + filepath.Join(b.Dir(), "secret")})
	var out, errOut strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return "", err.Error(), -1
	}
	return out.String(), errOut.String() + out.String(), cmd.ProcessState.ExitCode()
}

// expect runs pgctl, and checks its success or failure and that the output contains each string in says.
func (b *bed) expect(succeeds bool, args string, says ...string) string {
	b.t.Helper()
	stdout, all, code := b.runProgram("pgctl", strings.Fields(args)...)
	b.t.Logf("$ pgctl %s\n%s", args, all)
	if (code == 0) != succeeds {
		b.t.Fatalf("exit code %d", code)
	}
	for _, words := range says {
		if !strings.Contains(strings.Join(strings.Fields(all), " "), words) {
			b.t.Errorf("the output does not contain %q", words)
		}
	}
	return stdout
}

func (b *bed) await(what string, ok func() bool) {
	b.t.Helper()
	if err := poll.Until(b.timeoutContext(), 200*time.Millisecond, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		_, doctor, _ := b.runProgram("pgctl", "doctor")
		_, upgrade, _ := b.runProgram("pgctl", "upgrade")
		b.t.Fatalf("waiting for %s: %v\n%s\n%s", what, err, doctor, upgrade)
	}
}

func (b *bed) client() *client.Client {
	b.t.Helper()
	c, err := b.Client()
	testkit.NoError(b.t, err)
	return c
}

func (b *bed) primary() pgcluster.NodeID {
	b.t.Helper()
	id, err := b.Primary(b.timeoutContext())
	testkit.NoError(b.t, err)
	return id
}

// queryNode runs statements on a node, each in its own transaction. It returns the first value of the last result that
// has a row.
func (b *bed) queryNode(id pgcluster.NodeID, statements ...string) (value string) {
	b.t.Helper()
	conn, err := b.Admin(b.timeoutContext(), id)
	testkit.NoError(b.t, err)
	defer conn.Close(b.t.Context())
	for _, sql := range statements {
		results, err := conn.PgConn().Exec(b.t.Context(), sql).ReadAll()
		if err != nil {
			b.t.Fatalf("on %s: %s: %v", id, sql, err)
		}
		if rows := results[len(results)-1].Rows; len(rows) > 0 && len(rows[0]) > 0 {
			value = string(rows[0][0])
		}
	}
	return value
}

func (b *bed) sql(statements ...string) string {
	b.t.Helper()
	return b.queryNode(b.primary(), statements...)
}

// pastExperiment has a unit type that the load does not use, so that its report never changes.
const pastExperiment = "old_prices"

// installSampleData gives the cluster an experiment and an application.
func (b *bed) installSampleData(units int) {
	b.t.Helper()
	b.importPastExperiment(units)
	b.installApp()
}

// importPastExperiment imports the data of pastExperiment, and records its report and a checksum of its rows.
func (b *bed) importPastExperiment(units int) {
	b.t.Helper()
	c, d := b.client(), simulation.Samples()[0]
	d.Key, d.Layer = pastExperiment, pastExperiment
	d.Treatments[0].Values, d.Treatments[1].Values = nil, nil
	_, err := c.CreateLayer(b.timeoutContext(), pastExperiment, "customer")
	testkit.NoError(b.t, err)
	_, err = c.CreateExperiment(b.timeoutContext(), d)
	testkit.NoError(b.t, err)
	_, err = c.MoveExperiment(b.timeoutContext(), pastExperiment, client.Start, 0)
	testkit.NoError(b.t, err)
	at := time.Now().Add(-72 * time.Hour)
	for first := 0; first < units; first += client.MaxImportRows {
		assigned, bought := client.AssignmentImport{Experiment: pastExperiment, UnitType: "customer", Exposed: true}, client.EventImport{UnitType: "customer"}
		for i := first; i < min(units, first+client.MaxImportRows); i++ {
			who := "c-" + strconv.Itoa(i)
			assigned.Rows = append(assigned.Rows, client.ImportedAssignment{Unit: who, Treatment: d.Treatments[i%2].Key, AssignedAt: at})
			if i%11 == 0 {
				bought.Rows = append(bought.Rows, client.ImportedEvent{
					ID: uuid.NewString(), Unit: who, Type: experiment.EventPurchase,
					OccurredAt: at.Add(time.Hour), ItemsTotal: new(int64(100 + i%9973)), Currency: "EUR",
				})
			}
		}
		_, err = c.ImportAssignments(b.timeoutContext(), assigned)
		testkit.NoError(b.t, err)
		if got, err := c.ImportEvents(b.timeoutContext(), bought); err != nil || len(got.Rejected) > 0 {
			b.t.Fatalf("ImportEvents() = %+v, %v", got, err)
		}
	}
	b.report, b.rows = b.readReport(), b.sql(rowsSQL)
	if got := b.report.Exposed(); got != int64(units) {
		b.t.Fatalf("the report has %d units of %d", got, units)
	}
}

// rowsSQL computes checksums of the imported rows, from a table and through an index.
const rowsSQL = `SET enable_seqscan = off; SET enable_indexscan = off; SET jit = off;
SELECT (SELECT (count(*), sum(hashtext(a::text)))::text FROM assignment a WHERE unit_key >= '00000000-0000-0000-0000-000000000000' AND assigned_at < now() - interval '2 days')
	|| (SELECT (count(*), sum(hashtext(e::text)))::text FROM event e WHERE occurred_at < now() - interval '2 days')`

func (b *bed) readReport() (r content.Report) {
	b.t.Helper()
	c, asked := b.client(), time.Now()
	b.await("a report", func() bool {
		var err error
		r, err = c.Report(b.timeoutContext(), pastExperiment)
		return err == nil && !r.Watermark.Before(asked) // A report may lag behind the data.
	})
	return content.Report{Treatments: r.Treatments, SRM: r.SRM, Metrics: r.Metrics, LeftOut: r.LeftOut}
}

// checkVersionAndData checks that every node runs the given major version and has the imported rows, and that the
// report is unchanged.
func (b *bed) checkVersionAndData(major string) {
	b.t.Helper()
	testkit.NoError(b.t, b.WaitReady(b.timeoutContext()))
	for _, m := range b.Members() {
		if got := b.queryNode(m.ID, "SHOW server_version"); !strings.HasPrefix(got, major+".") {
			b.t.Fatalf("%s runs %s, want %s", m.ID, got, major)
		}
		if got := b.queryNode(m.ID, rowsSQL); got != b.rows {
			b.t.Errorf("the checksum of the rows on %s is %s, want %s", m.ID, got, b.rows)
		}
	}
	if diff := cmp.Diff(b.report, b.readReport(), cmpopts.EquateApprox(1e-9, 0)); diff != "" {
		b.t.Errorf("the report (-before +now):\n%s", diff)
	}
	if b.appChecksum != nil {
		b.checkApp()
	}
}

// runUnderLoad runs script under load. Like all helpers of bed, script uses the test's context.
func (b *bed) runUnderLoad(rules faulttest.Rules, script func(*simulation.Session)) simulation.Report {
	b.t.Helper()
	return faulttest.Run(b.t, b.Cluster, rules, func(_ context.Context, s *simulation.Session) error {
		script(s)
		return nil
	})
}

// disturb runs do as a disturbance, and waits until the cluster has recovered.
func (b *bed) disturb(s *simulation.Session, name string, do func()) {
	b.t.Helper()
	testkit.NoError(b.t, s.Disturb(b.t.Context(), name, func(context.Context) error {
		do()
		return nil
	}))
}

// runPgctlUnderLoad runs a pgctl command as a disturbance of the session.
func (b *bed) runPgctlUnderLoad(s *simulation.Session, args string) {
	b.t.Helper()
	b.disturb(s, args, func() { b.expect(true, args) })
}

// makeWritableDir creates a directory that PostgreSQL's user can write to.
func (b *bed) makeWritableDir(name string) string {
	b.t.Helper()
	dir := filepath.Join(b.Dir(), name)
	testkit.NoError(b.t, errors.Join(os.Mkdir(dir, 0o700), os.Chmod(dir, 0o777)))
	return dir
}

// readNumberEnv returns the number in an environment variable, or otherwise if the variable is not set.
func readNumberEnv(t *testing.T, name string, otherwise float64) float64 {
	t.Helper()
	if os.Getenv(name) == "" {
		return otherwise
	}
	var n float64
	if _, err := fmt.Sscan(os.Getenv(name), &n); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}
