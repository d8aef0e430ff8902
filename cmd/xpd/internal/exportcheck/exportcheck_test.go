package exportcheck

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

func execute(t *testing.T, pool *pgxpool.Pool, sql string) {
	t.Helper()
	if _, err := pool.Exec(t.Context(), sql); err != nil {
		t.Fatal(err)
	}
}

func TestTask_reportsANoticeUntilExportsAreChecked(t *testing.T) {
	t.Parallel()
	pool := pgtest.NewMigrated(t, migrations.Apply)
	check := NewTask(pgtest.DB{Pool: pool})
	for _, step := range []struct {
		sql  string
		want int
	}{
		{`SELECT`, 0},
		{`SELECT start_event_partition('event_2026_12')`, 1},
		{`COMMENT ON TABLE event IS 'Raw events. xpd:exports-checked'`, 0},
		{`COMMENT ON TABLE event IS 'Raw events.'`, 1},
	} {
		execute(t, pool, step.sql)
		err := check.Step(t.Context())
		if got := check.Findings(); err != nil || len(got) != step.want || finding.Verdict(got) != "ok" {
			t.Errorf("after %s, the findings are %v, %v; want %d notices", step.sql, got, err, step.want)
		}
	}
	if check.Stop(); len(check.Findings()) > 0 {
		t.Error("a former primary still reports the notice")
	}
	if got := (&eventTable{bytes: noticeBytes}).listFindings(); len(got) != 1 || !strings.Contains(got[0].Problem, "gets partitions") {
		t.Errorf("before the first partition, the findings are %v", got)
	}
}

// runShell runs a command in dir, with the connection string of pool in $DSN.
func runShell(t *testing.T, pool *pgxpool.Pool, dir, command string) string {
	t.Helper()
	c := pool.Config().ConnConfig
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", command)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+pgtest.BinDir(t)+string(filepath.ListSeparator)+os.Getenv("PATH"),
		"PGPASSWORD="+c.Password, fmt.Sprintf("DSN=host=%s port=%d user=%s dbname=%s", c.Host, c.Port, c.User, c.Database))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

func TestDocumentedExports_haveAllEvents(t *testing.T) {
	t.Parallel()
	page, err := docs.Files.ReadFile("data/partitions.md")
	commands := regexp.MustCompile(`(?m)^    (psql|pg_dump) .*`).FindAllString(string(page), -1)
	if err != nil || len(commands) != 3 {
		t.Fatalf("the page has the commands %q: %v", commands, err)
	}
	pool, dir := pgtest.NewMigrated(t, migrations.Apply), t.TempDir()
	for i, start := range []string{``, `SELECT start_event_partition('event_2026_12');`, `SELECT start_event_partition('event_2027_01');`} {
		execute(t, pool, start+`INSERT INTO event (id, unit_key, type, occurred_at, received_at) VALUES (gen_random_uuid(), gen_random_uuid(), 'probe', now(), now())`)
		for _, command := range commands {
			if got := strings.Count(runShell(t, pool, dir, "rm -f events.*; "+command+"; cat events.*"), "probe"); got != i+1 {
				t.Errorf("%s exports %d of %d events", command, got, i+1)
			}
		}
	}
	if got := runShell(t, pgtest.New(t), dir, `psql "$DSN" -v ON_ERROR_STOP=1 -f events.sql -c 'TABLE public.event'`); strings.Count(got, "probe") != 3 {
		t.Errorf("another database loads the last dump as:\n%s", got)
	}
	for _, command := range []string{`psql "$DSN" -c '\copy event to stdout'`, `pg_dump "$DSN" -t event`} {
		if got := strings.Count(runShell(t, pool, dir, command), "probe"); got != 1 {
			t.Errorf("%s exports %d events, but the notice says that it reads only the first partition", command, got)
		}
	}
}
