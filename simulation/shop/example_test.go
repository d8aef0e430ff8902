package shop

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

var update = flag.Bool("update", false, "update the shop's copy of the schema xpd")

// The shop's own tests pass on a PostgreSQL server that belongs to no cluster.
func TestDjangoTests(t *testing.T) {
	t.Parallel()
	c := pgtest.New(t).Config().ConnConfig
	url := fmt.Sprintf("DATABASE_URL=host=%s port=%d user=%s password='%s' dbname=%s", c.Host, c.Port, c.User, c.Password, c.Database)
	if output := newShell(exampleDir, url).run(t, "./manage.py", "test"); !regexp.MustCompile(`Ran [1-9]\d* tests`).MatchString(output) {
		t.Errorf("manage.py ran no test:\n%s", output)
	}
}

func TestSchemaFile_isCurrent(t *testing.T) {
	t.Parallel()
	const file = exampleDir + "/shop/migrations/xpd.sql"
	want := testkit.Must(exec.CommandContext(t.Context(), clustertest.Program(t, "xpd"), "sql").Output())(t)
	if *update {
		testkit.NoError(t, os.WriteFile(file, want, 0o644))
	}
	if got := testkit.Must(os.ReadFile(file))(t); string(got) != string(want) {
		t.Errorf("%s is not the output of xpd sql: run go test ./simulation/shop -run SchemaFile -update", file)
	}
}
