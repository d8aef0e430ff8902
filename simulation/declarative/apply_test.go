package declarative

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const noRule = "no pg_hba.conf entry"

// The steps share one cluster with TLS and tokens, and build on each other.
func TestApply(t *testing.T) { //nolint:paralleltest // one cluster at a time
	f := startFixture(t, localcluster.Options{Secure: true, Settings: []string{"log_statement=ddl"}})
	for _, step := range []struct {
		name string
		run  func(fixture)
	}{
		{"invalid files", testInvalidFiles},
		{"example", testExample},
		{"setting checks", testSettingChecks},
		{"default locale", testDefaultLocale},
		{"connection limits", testLimits},
		{"export and drop", testExportAndDrop},
		{"ansible", testAnsible},
		{"failover", testFailover},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(fixture{f.Cluster, t, f.dir}) }) {
			return
		}
	}
}

func testInvalidFiles(f fixture) {
	before := f.pgctl("export", 0, "hostssl all all all scram-sha-256")
	for _, c := range []struct{ old, bad, want string }{
		{"16MB", "16 apples", `2: rejected on n1: invalid value for parameter "work_mem"`},
		{"work_mem: 16MB", "synchronous_commit: off", "2: synchronous_commit is managed by xpd"},
		{"work_mem: 16MB", "shared_preload_libraries: missing", `2: rejected on n1: could not access file "missing"`},
		{"scram-sha-256", "scram-sha-256 color=red", `4: rejected on n1: unrecognized authentication option name: "color"`},
		{"reports.password", "typo", "12: on " + string(f.findPrimary()) + ", the credentials file"},
		{"[readers]", "[xpd_admin]", "14: the role xpd_admin has administrative privileges"},
		{"5min", "soon", `16: invalid value for parameter "statement_timeout"`},
		{"owner: shop", "owner: shpo", "19: the role shpo does not exist"},
		{"pg_trgm", "pg_trigram", "23: the extension pg_trigram is not available"},
		{"readers: [select]", "raeders: [select]", "31: the role raeders does not exist"},
	} {
		f.apply(strings.Replace(f.readExample(), c.old, c.bad, 1), "-y", 4, "cluster.yaml:"+c.want, "Nothing was changed")
	}
	f.apply(f.readExample(), "--dry-run", 1, "+ setting work_mem: 16MB", "- hba rule 1: hostssl all all all", "+ database shop: owner shop")
	f.apply(f.readExample(), "", 4, "+ role shop", "not confirmed")
	if after := f.pgctl("export", 0); after != before {
		f.t.Errorf("the cluster changed from\n%s\nto\n%s", before, after)
	}
}

func testExample(f fixture) {
	f.apply(f.readExample(), "-y --reason onboarding", 0, "Made ")
	f.apply(f.readExample(), "--dry-run --json", 0, `"changes": []`, `"warnings": []`)
	f.psql("-U shop", "CREATE TABLE orders AS SELECT 42 AS id; SELECT current_setting('work_mem'), similarity('a', 'a')", 0, "16MB|1")
	f.psql("-U reports -d shop", "SELECT id, current_setting('statement_timeout') FROM orders", 0, "42|5min")
	f.psql("-U reports -d shop", "DELETE FROM orders", 1, "permission denied")
	f.psql("", "SELECT current_user, pg_is_in_recovery()", 0, "xpd_admin|f")
	f.pgctl("audit --json", 0, "+ role readers", "+ setting work_mem", "onboarding", "ann")
	for _, m := range f.Members() {
		f.awaitLogin(m.ID, "shop", "shop", "")
		f.awaitLogin(m.ID, "shop", "postgres", noRule)
		for _, name := range []string{"xpd.log", "pg/log/postgres.log"} {
			log, err := os.ReadFile(filepath.Join(f.Dir(), string(m.ID), name))
			testkit.NoError(f.t, err)
			if strings.Contains(string(log), "SECRET") || strings.Contains(string(log), "SCRAM-SHA-256$") {
				f.t.Errorf("%s of %s contains a password or a verifier", name, m.ID)
			}
		}
	}
	f.psql("", "ALTER ROLE shop PASSWORD 'changed' CREATEDB", 0)
	f.apply(f.readExample(), "-y", 0, "password from the credential shop.password", "Made 1 change.")
	f.psql("-U shop", "SELECT 'createdb=' || rolcreatedb FROM pg_roles WHERE rolname = user", 0, "createdb=true")
}

func testLimits(f fixture) {
	primary := f.findPrimary()
	for range 2 {
		conn, err := f.connect(primary, "reports", "shop")
		testkit.NoError(f.t, err)
		defer conn.Close(f.newContext())
	}
	f.awaitLogin(primary, "reports", "shop", "too many connections for role")
	f.apply("databases: {shop: {connection_limit: 2}}", "-y", 0, "connection_limit 50 -> 2")
	f.awaitLogin(primary, "shop", "shop", "too many connections for database")
	f.apply("databases: {shop: {state: absent}}", "-y --allow-drop", 4, "the database is in use", "Nothing was changed")
	f.apply("roles: {shop: {connection_limit: -1}}\ndatabases: {shop: {connection_limit: -1}}", "-y", 0, "can use up the connections that xpd needs")
}

func testExportAndDrop(f fixture) {
	exported := f.pgctl("export", 0)
	f.apply(exported, "--dry-run", 0, "No changes.")
	const drop = "roles: {shop: {state: absent}, readers: {state: absent}}\ndatabases: {shop: {state: absent}}"
	f.apply(drop, "-y", 4, "- DROP database shop", "--allow-drop", "Nothing was changed")

	api, err := f.NodeClient(f.findPrimary(), access.RoleDBA)
	testkit.NoError(f.t, err)
	objects := spec.Objects{Databases: map[string]spec.Database{"shop": {State: spec.Absent}}}
	for want, q := range map[string]client.ObjectsRequest{
		"requires allow_drop":      {Objects: objects},
		"since the diff was shown": {Objects: objects, AllowDrop: true, Digest: "of another plan"},
	} {
		if _, err := api.ApplyObjects(f.newContext(), q); !strings.Contains(fmt.Sprint(err), want) {
			f.t.Errorf("ApplyObjects() = %v, want %q", err, want)
		}
	}

	f.apply(drop, "-y --allow-drop", 0, "Made 3 changes.")
	f.apply(exported, "-y", 0, "+ database shop", "+ role readers")
	if again := f.pgctl("export", 0); again != exported {
		f.t.Errorf("applying\n%s\nresulted in\n%s", exported, again)
	}
	f.apply(f.readExample(), "-y", 0)
}

func testAnsible(f fixture) {
	if _, err := exec.LookPath("ansible-playbook"); err != nil {
		f.t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	vars, err := json.Marshal(map[string]any{
		"ansible_become": false, "ansible_connection": "local", "ansible_python_interpreter": "{{ ansible_playbook_python }}", "ansible_remote_tmp": f.dir,
		"cluster_pgctl": map[string]string{"PGCTL_SERVER": strings.Join(f.URLs(), ",")},
		"xpd_keys_file": map[string]string{"path": filepath.Join(f.Dir(), "keys"), "owner": strconv.Itoa(os.Getuid()), "group": strconv.Itoa(os.Getgid())},
		"xpd_keys":      map[string]string{"crm.password": password}, "file": "crm.yaml",
	})
	testkit.NoError(f.t, err)
	collection, err := filepath.Abs("../../ansible")
	testkit.NoError(f.t, err)
	f.writeFile("hosts", "[xpd]\nn1 ansible_host=127.0.0.1\n")
	play := func(limit, flag string, texts ...string) {
		f.writeFile("crm.yaml", "roles:\n  crm: {password_credential: crm.password, member_of: [readers], connection_limit: "+limit+"}\n")
		cmd := f.newCommand("ansible-playbook", "-i", "hosts", "-e", string(vars), flag, filepath.Join(collection, "playbooks", "apply.yml"))
		cmd.Env = append(cmd.Env, "ANSIBLE_ROLES_PATH="+filepath.Join(collection, "roles"))
		f.expect(cmd, 0, texts...)
	}
	play("3", "--diff", "+ role crm", "changed=2")
	f.awaitLogin(f.findPrimary(), "crm", "shop", "")
	play("4", "--check", "connection_limit 3 -> 4", "changed=1")
	play("3", "--diff", "No changes.", "changed=0")
}

func testFailover(f fixture) {
	testkit.NoError(f.t, f.WaitReady(f.newContext()))
	old := f.findPrimary()
	f.apply("roles: {late: {password_credential: shop.password, member_of: [readers]}}", "-y", 0)
	testkit.NoError(f.t, f.KillNode(f.newContext(), old))
	for _, m := range f.Members() {
		testkit.Await(f.t, string(m.ID)+" knows the new primary", func() bool {
			if m.ID == old {
				return true
			}
			s, err := f.Status(f.newContext(), m.ID)
			return err == nil && s.Primary != old && s.Op == nil && s.Writes == "open"
		})
	}
	f.psql("-U late -d shop", "SELECT user", 0, "late")
	f.psql("-U shop -d postgres", "SELECT 1", 2, noRule)

	const add = "hba add -y hostssl postgres shop 127.0.0.0/8 scram-sha-256"
	f.pgctl("hba remove -y 2", 0, "+readers")
	f.pgctl(add, 4, string(old)+" could not validate", "Nothing was changed")
	f.pgctl(add+" --skip-unreachable", 0)
	const swedish = "databases: {sv: {locale_provider: icu, locale: sv}}"
	f.apply(swedish, "-y", 4, string(old)+" could not validate", "Nothing was changed")
	f.apply(swedish, "-y --skip-unreachable", 0, string(old)+" could not validate", "Made 1 change.")
	f.pgctl("settings set work_mem=12MB", 0, string(old)+" is unreachable")
	testkit.NoError(f.t, f.StartNode(old))
	testkit.NoError(f.t, f.WaitReady(f.newContext()))
	f.awaitLogin(old, "shop", "postgres", "")
	f.awaitLogin(old, "late", "shop", noRule)
}

// Without TLS and with a witness, a rule that rejects everything locks out neither xpd nor replication.
func TestHBA(t *testing.T) { //nolint:paralleltest // one cluster at a time
	f := startFixture(t, localcluster.Options{Witnesses: 1, Flags: map[pgcluster.NodeID][]string{"n2": {"--program-settings=forbid"}}})
	f.psql("", "CREATE ROLE boss LOGIN SUPERUSER", 0)
	f.apply("roles: {shop: {password_credential: shop.password}}", "-y", 0)
	f.awaitLogin("n2", "shop", "postgres", "")
	f.pgctl("hba add -y host all all 127.0.0.0/8 trust", 4, "rule 1: rejected on n2", "administrative privileges (boss)")
	f.pgctl("hba list --json", 0, `"revision": 0`)

	const add = "hba add -y host postgres,crm shop 127.0.0.0/8 scram-sha-256"
	f.pgctl(add, 0, "+ hba rule 1", "rule 2: the rule still admits every role")
	f.pgctl(add, 0, "No changes.")
	f.pgctl("hba remove -y host all all all scram-sha-256", 0)
	f.pgctl("hba remove -y 2", 4, `there is no rule "2"`)
	f.pgctl("hba add -y --position 1 host all all all reject", 0, "rule 2: the rule has no effect")

	f.pgctl("restart --all -y", 0)
	testkit.NoError(f.t, f.WaitReady(f.newContext()))
	f.apply(versionedLocale, "--dry-run", 1, "+ database crm")
	f.simulateOtherGlibc()
	added, err := f.AddNode(f.newContext(), localcluster.Newcomer{})
	testkit.NoError(f.t, err)
	testkit.NoError(f.t, f.WaitReady(f.newContext()))
	testOtherGlibc(f, added)
	for _, id := range []pgcluster.NodeID{"n1", "n2", added} {
		f.awaitLogin(id, "shop", "postgres", "pg_hba.conf rejects connection")
	}
	f.apply("hba: []", "-y", 0, "only xpd can connect")
	f.awaitLogin(added, "shop", "postgres", noRule)
	f.pgctl("export", 0, "hba: []")
	testUnreplicatedCommit(f)
}

// A commit waits for a standby, and does not count as a success if that wait is cancelled.
func testUnreplicatedCommit(f fixture) {
	ctx, cancel := context.WithCancel(f.newContext())
	defer cancel()
	primary := f.findPrimary()
	admin, err := f.Admin(ctx, primary)
	testkit.NoError(f.t, err)
	defer admin.Close(f.newContext())
	for _, m := range f.Members() {
		if m.ID == primary || !m.Data() {
			continue
		}
		standby, err := f.Admin(ctx, m.ID)
		testkit.NoError(f.t, err)
		var pid int
		testkit.Await(f.t, "the standby streams", func() bool { return standby.QueryRow(ctx, "SELECT pid FROM pg_stat_wal_receiver").Scan(&pid) == nil })
		testkit.NoError(f.t, standby.Close(ctx))
		testkit.NoError(f.t, syscall.Kill(pid, syscall.SIGSTOP))
		defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	}
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	wg.Go(func() {
		_ = poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) { // The result of pgctl decides the test.
			tag, err := admin.Exec(ctx, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE application_name = 'pgctl apply' AND wait_event = 'SyncRep'")
			return tag.RowsAffected() > 0, err
		})
	})
	f.apply("roles: {unsafe: {}}", "-y", 4, "a failover can lose the last change", "may be partly applied")
}
