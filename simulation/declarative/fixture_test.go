package declarative

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const password = `SECRET it's \ $1`

type fixture struct {
	*localcluster.Cluster

	t   *testing.T
	dir string // the working directory of commands
}

func startFixture(t *testing.T, o localcluster.Options) fixture {
	t.Helper()
	return fixture{clustertest.Start(t, o, "shop.password = "+password+"\nreports.password = "+password), t, t.TempDir()}
}

func (f fixture) newContext() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), faulttest.Patience)
	f.t.Cleanup(cancel)
	return ctx
}

func (f fixture) newCommand(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(f.newContext(), program, args...)
	path := filepath.Dir(clustertest.Program(f.t, "pgctl")) + ":" + os.Getenv("PATH")
	cmd.Dir, cmd.Env = f.dir, append(f.Env(), "PATH="+path, "HOME="+f.dir, "PWD="+f.dir, "LC_ALL=C.UTF-8", "PGPASSWORD="+password, "PGCTL_OPERATOR=ann")
	return cmd
}

// expect runs cmd, checks its exit code and that its output has the given texts and no password, and returns the output.
func (f fixture) expect(cmd *exec.Cmd, code int, texts ...string) string {
	f.t.Helper()
	out, err := cmd.CombinedOutput()
	unwrapped := strings.Join(strings.Fields(string(out)), " ")
	ok := cmd.ProcessState.ExitCode() == code && !strings.Contains(unwrapped, "SECRET")
	for _, text := range texts {
		ok = ok && strings.Contains(unwrapped, text)
	}
	if !ok {
		f.t.Fatalf("%q: %v; want exit code %d and %q in:\n%s", cmd.Args[1:], err, code, texts, out)
	}
	return string(out)
}

func (f fixture) pgctl(args string, code int, texts ...string) string {
	f.t.Helper()
	return f.expect(f.newCommand(clustertest.Program(f.t, "pgctl"), strings.Fields(args)...), code, texts...)
}

func (f fixture) psql(flags, sql string, code int, texts ...string) {
	f.t.Helper()
	f.expect(f.newCommand(clustertest.Program(f.t, "pgctl"), append(strings.Fields("psql "+flags), "--", "-XAtc", sql)...), code, texts...)
}

func (f fixture) writeFile(name, text string) {
	f.t.Helper()
	testkit.NoError(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

func (f fixture) apply(file, flags string, code int, texts ...string) {
	f.t.Helper()
	f.writeFile("cluster.yaml", file)
	f.pgctl("apply -f cluster.yaml "+flags, code, texts...)
}

func (f fixture) findPrimary() pgcluster.NodeID {
	f.t.Helper()
	id, err := f.Primary(f.newContext())
	testkit.NoError(f.t, err)
	return id
}

func (f fixture) connect(id pgcluster.NodeID, user, database string) (*pgx.Conn, error) {
	for _, m := range f.Members() {
		if m.ID == id {
			config, err := pgx.ParseConfig(fmt.Sprintf("postgresql://%s@%s/%s", user, m.PGAddr(), database))
			testkit.NoError(f.t, err)
			config.Password = password
			return pgx.ConnectConfig(f.newContext(), config)
		}
	}
	return nil, fmt.Errorf("no node %s", id)
}

// awaitLogin waits until a login on a node succeeds or, if refusal is not empty, fails with that text.
func (f fixture) awaitLogin(id pgcluster.NodeID, user, database, refusal string) {
	f.t.Helper()
	testkit.Await(f.t, fmt.Sprintf("the login of %s to %s on %s has the error %q", user, database, id, refusal), func() bool {
		conn, err := f.connect(id, user, database)
		if err != nil {
			return refusal != "" && strings.Contains(err.Error(), refusal)
		}
		testkit.NoError(f.t, conn.Close(f.newContext()))
		return refusal == ""
	})
}

// readExample returns the example file of the manual, with its networks replaced by loopback.
func (f fixture) readExample() string {
	page, err := os.ReadFile("../../docs/operations/declarative-configuration.md")
	testkit.NoError(f.t, err)
	_, example, _ := strings.Cut(string(page), "```yaml")
	example, _, _ = strings.Cut(example, "```")
	return strings.NewReplacer("\n   ", "\n", "10.0.1.0/24", "127.0.0.0/8", "10.0.2.0/24", "127.0.0.0/8").Replace(example)[1:]
}
