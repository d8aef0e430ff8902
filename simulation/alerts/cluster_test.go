package alerts_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// bed is a secured cluster under load that Prometheus scrapes.
type bed struct {
	*localcluster.Cluster
	prometheus

	api      *client.Client
	openPort string // the address of n1's unauthenticated health port
	primary  pgcluster.Member
	standbys []pgcluster.Member
}

// This test mostly checks that alerts are pending. TestRules_fire checks that they fire.
func TestCluster(t *testing.T) { //nolint:tparallel // each step continues from the previous step
	t.Parallel()
	program := requireProgram(t, "prometheus")
	requireProgram(t, "pgbackrest")
	b := startBed(t, program)
	for _, step := range []struct {
		name string
		run  func(context.Context, *testing.T)
	}{
		{"faults", b.injectFaults}, {"open port", b.checkOpenPortHidesNames}, {"maintenance", b.checkMaintenance}, {"expressions", b.checkExpressions}, {"hosts die", b.killHosts},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
			defer cancel()
			step.run(ctx, t)
		}) {
			return
		}
	}
}

func startBed(t *testing.T, program string) *bed {
	t.Helper()
	b := &bed{openPort: fmt.Sprintf("127.0.0.1:%d", pgtest.FreePorts(t, 1)[0])}
	b.Cluster = clustertest.Start(t, localcluster.Options{
		Secure: true, Flags: map[pgcluster.NodeID][]string{"n1": {"--health-listen=" + b.openPort}},
	}, "")
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	var err error
	b.api, err = b.Client()
	testkit.NoError(t, err)
	experiments := simulation.Samples()
	experiments[1].Eligible = "staff" // No request has this attribute, so the rule fails.
	testkit.NoError(t, simulation.Install(ctx, b.api, experiments))
	// Start Prometheus after the tables exist, because table sizes are read only once a minute.
	b.prometheus = startPrometheus(t, program, b.Cluster)
	plan := pgcluster.UsualBackupPlan() // No backup runs until a restart enables archive_mode, but the metrics appear.
	plan.Repositories, plan.Unencrypted = []pgcluster.Repository{{Path: filepath.Join(filepath.Dir(b.Dir()), "repository")}}, true
	_, err = b.api.Backups().Propose(ctx, plan, "a test")
	testkit.NoError(t, err)
	b.await(ctx, t, "xpd_backup_last_success_timestamp_seconds")
	_, err = b.api.Backups().End(ctx, "a test")
	testkit.NoError(t, err)
	var shoppers sync.WaitGroup
	shoppers.Go(func() { b.generateLoad(t.Context(), experiments[0].Key) })
	t.Cleanup(shoppers.Wait)
	return b
}

// generateLoad sends requests until ctx ends. It ignores errors, because the metrics must report them.
func (b *bed) generateLoad(ctx context.Context, experiment string) {
	n := 0
	poll.Every(ctx, 100*time.Millisecond, 1, func(ctx context.Context) {
		n++
		u := client.Unit{Type: "user", ID: fmt.Sprint("u", n)}
		_, _ = b.api.Treatments(ctx, u)
		_, _ = b.api.Expose(ctx, u, time.Now(), experiment)
		if n%10 == 1 {
			_, _ = b.api.Treatments(ctx, client.Unit{Type: "user"})
		}
	})
}

func (b *bed) findRoles(ctx context.Context, t *testing.T) {
	t.Helper()
	id, err := b.Primary(ctx)
	testkit.NoError(t, err)
	b.standbys = slices.DeleteFunc(slices.Clone(b.Members()), func(m pgcluster.Member) bool { return m.ID == id })
	b.primary = b.Members()[slices.IndexFunc(b.Members(), func(m pgcluster.Member) bool { return m.ID == id })]
}

// openSession runs sql in a session that stays open until the test ends.
func (b *bed) openSession(ctx context.Context, t *testing.T, m pgcluster.Member, sql string) *pgx.Conn {
	t.Helper()
	conn, err := b.Admin(ctx, m.ID)
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
	_, err = conn.Exec(ctx, sql)
	testkit.NoError(t, err)
	return conn
}

func alertSelector(name string, m pgcluster.Member) string {
	return fmt.Sprintf(`ALERTS{alertname=%q, instance=%q}`, name, m.HTTPAddr())
}

// injectFaults injects all faults at once. A filling disk takes an hour to alert, so TestRules_fire covers that case.
func (b *bed) injectFaults(ctx context.Context, t *testing.T) {
	t.Helper()
	b.await(ctx, t, `count(pg_up == 1) == 3`, `count(pg_stat_user_tables_size_bytes)`)
	b.findRoles(ctx, t)
	slow, crowded := b.standbys[0], b.standbys[1]

	b.openSession(ctx, t, b.primary, `CREATE TABLE public.held (id int)`)
	b.openSession(ctx, t, b.primary, `BEGIN; LOCK public.held IN EXCLUSIVE MODE`)
	pgtest.ExecInBackground(t, b.openSession(ctx, t, b.primary, `SELECT`), `INSERT INTO public.held VALUES (1)`) //nolint:contextcheck // the test has its own

	paused := b.openSession(ctx, t, slow, `SELECT pg_wal_replay_pause()`)

	var room int
	testkit.NoError(t, b.openSession(ctx, t, crowded, `SELECT`).QueryRow(ctx, `
		SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int - sum(numbackends)::int
		FROM pg_stat_database`).Scan(&room))
	for range room - 2 {
		b.openSession(ctx, t, crowded, `SELECT`)
	}

	b.shortenCertificate(t, slow)

	b.await(ctx, t, alertSelector("XpdLockQueue", b.primary), alertSelector("XpdConnectionsRunOut", crowded), alertSelector("XpdCertificateEnds", slow),
		fmt.Sprintf(`ALERTS{alertname="XpdStandbyBehind", node=%q}`, slow.ID),
		fmt.Sprintf(`ALERTS{alertname="XpdCriticalFinding", code="XPD-D039", node=%q}`, slow.ID),
		`ALERTS{alertname="XpdFinding", code="XPD-D040"}`, `ALERTS{alertname="XpdRuleFails", experiment="search_columns"}`)
	_, err := paused.Exec(ctx, `SELECT pg_wal_replay_resume()`)
	testkit.NoError(t, err)
}

func (b *bed) shortenCertificate(t *testing.T, m pgcluster.Member) {
	t.Helper()
	dir := filepath.Dir(b.CAFile())
	ca, err := certs.ParseCA(readFile(t, b.CAFile()), readFile(t, filepath.Join(dir, certs.CAKeyFile)))
	testkit.NoError(t, err)
	cert, key, err := ca.Issue(certs.Request{Node: m.ID, Hosts: []string{m.Host}, Life: 24 * time.Hour})
	testkit.NoError(t, err)
	dir = filepath.Join(dir, string(m.ID))
	testkit.NoError(t, errors.Join(os.WriteFile(filepath.Join(dir, certs.KeyFile), key, 0o600), os.WriteFile(filepath.Join(dir, certs.CertFile), cert, 0o600)))
}

func (b *bed) checkOpenPortHidesNames(ctx context.Context, t *testing.T) {
	t.Helper()
	awaitNoProblems(ctx, t, func() (complaints []string) {
		resp, err := http.Get("http://" + b.openPort + "/metrics")
		testkit.NoError(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		testkit.NoError(t, err)
		for _, name := range []string{"checkout_button", "search_columns", "template1", `"held"`, "xpd_admin", "datname=", "experiment="} {
			if strings.Contains(string(text), name) {
				t.Fatalf("the unauthenticated port reveals %s", name)
			}
		}
		for _, line := range []string{"pg_up 1", "pg_settings_max_connections{", "xpd_rule_failures_total ", "xpd_raft_term "} {
			if !strings.Contains(string(text), "\n"+line) {
				complaints = append(complaints, "the open port lacks "+line)
			}
		}
		return complaints
	})
}

// checkMaintenance puts the node with the expiring certificate into maintenance and kills it. No alert may fire until
// the maintenance ends.
func (b *bed) checkMaintenance(ctx context.Context, t *testing.T) {
	t.Helper()
	gone := b.standbys[0]
	awaitNoProblems(ctx, t, func() []string { // The other standby may have to catch up.
		if _, err := b.api.SetMaintenance(ctx, gone.ID, time.Hour, "a test"); err != nil {
			return []string{err.Error()}
		}
		return nil
	})
	testkit.NoError(t, b.KillNode(ctx, gone.ID))
	// These alerts depend on the test machine, on chance, or on the faults of the previous steps.
	others := []string{
		"XpdDiskFillsUp", "XpdDiskFullSoon", "XpdLatencyBurns", "XpdLatencyBurnsFast", "XpdStandbysSlow", "XpdSplitBroken", "XpdRuleFails", "XpdRequestsFail",
		"XpdFailedOver", "XpdFailsOverOften",
	}
	causes := fmt.Sprintf(`up{instance=%q} == 0 and on () xpd_finding{code="XPD-D003"} and on () xpd_finding{code="XPD-D009"}`, gone.HTTPAddr())
	awaitNoProblems(ctx, t, func() (heard []string) {
		for _, r := range readRules(t) {
			if r.Alert == "" || slices.Contains(others, r.Alert) {
				continue
			}
			// Evaluate the rule's expression, because ALERTS stays empty until the rule's next evaluation. Two findings
			// are ignored: the machine's disk may be full, and the backup plan may have left a restart pending.
			found, err := b.query(fmt.Sprintf(`(%s) unless on (code) xpd_finding{code=~"XPD-D012|XPD-D016"} or on () absent(%s)`, r.Expr, causes), false)
			if err != nil || len(found) > 0 {
				heard = append(heard, fmt.Sprint(r.Alert, ": ", found, err))
			}
		}
		return heard
	})
	testkit.NoError(t, b.api.EndMaintenance(ctx, gone.ID, "a test"))
	b.await(ctx, t, alertSelector("XpdNodeDown", gone), fmt.Sprintf(`ALERTS{alertname="XpdFinding", code="XPD-D008", node=%q}`, gone.ID))
}

func (b *bed) checkExpressions(ctx context.Context, t *testing.T) {
	t.Helper()
	unstaged := []string{`code=~"5.."`, `result=~"unknown|limited"`, `kind!="test"} > 0`}
	version, _ := pgcluster.ParseVersion(pgtest.Major(t)) //nolint:contextcheck // the test has its own
	// The checkpoint metrics depend on the PostgreSQL version. TestExporter covers both sets of names.
	if version.Checkpointer {
		unstaged = append(unstaged, "pg_stat_bgwriter_checkpoints_")
	} else {
		unstaged = append(unstaged, "pg_stat_checkpointer_")
	}
	left := listExpressions(t, b.primary.HTTPAddr())
	// This cluster has one site. TestSiteMetrics in failover/httpapi checks the metrics that need two.
	left = slices.DeleteFunc(left, func(u expression) bool {
		return strings.HasPrefix(u.where, "XpdSite") || strings.Contains(u.expr, "xpd_site_lag_")
	})
	t.Logf("%d expressions", len(left))
	awaitNoProblems(ctx, t, func() (complaints []string) {
		left = slices.DeleteFunc(left, func(u expression) bool {
			found := b.findMissing(u, unstaged...)
			complaints = append(complaints, found...)
			return len(found) == 0
		})
		return complaints
	})
	for _, wrong := range []expression{
		{expr: `rate(pg_replication_lag[1m]) > 1`},
		{expr: `up{role!="primary"}`},
		{expr: `sum by (member) (up)`},
		{expr: `xpd_postgres_settings{state="feeble"}`},
		{expr: `up >`},
		{expr: `up`, text: "{{ $labels.member }}"},
		{expr: `sum(up)`, text: "{{instance}}", panel: true},
		{expr: `up / xpd_node_info`, panel: true},
	} {
		if len(b.findMissing(wrong)) == 0 {
			t.Errorf("no problem is reported for %+v", wrong)
		}
	}
}

func (b *bed) killHosts(ctx context.Context, t *testing.T) {
	t.Helper()
	testkit.NoError(t, b.KillNode(ctx, b.standbys[1].ID))
	b.await(ctx, t, `ALERTS{alertname="XpdCriticalFinding", code="XPD-D002"}`, `ALERTS{alertname="XpdNobodyLeads", alertstate="firing"}`)
	testkit.NoError(t, b.KillNode(ctx, b.primary.ID))
	b.await(ctx, t, `ALERTS{alertname="XpdClusterDown"}`)
}
