package recovery_test

import (
	"context"
	_ "embed"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

//go:embed testdata/shop.sql
var shopSQL string

func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("the error is %v, and should contain %q", err, part)
		}
	}
}

func connect(t *testing.T, db recovery.Conninfo) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), string(db.With("client_encoding", "UTF8")))
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func execute(t *testing.T, db recovery.Conninfo, statements ...string) {
	t.Helper()
	conn := connect(t, db)
	defer conn.Close(t.Context())
	for _, sql := range statements {
		_, err := conn.Exec(t.Context(), sql)
		testkit.NoError(t, err)
	}
}

func expectValue(t *testing.T, db recovery.Conninfo, sql, want string) {
	t.Helper()
	conn := connect(t, db)
	defer conn.Close(t.Context())
	var got string
	if testkit.NoError(t, conn.QueryRow(t.Context(), "WITH q (v) AS ("+sql+") SELECT coalesce(string_agg(v::text, ' '), '') FROM q").Scan(&got)); got != want {
		t.Errorf("%s returns %q, want %q", sql, got, want)
	}
}

var randomKey = regexp.MustCompile(`(?m)^\\(un)?restrict .*$`)

// dumpDatabase returns the sorted lines of a dump, which cover the schema, the privileges, the rows and the sequences.
func dumpDatabase(t *testing.T, db recovery.Conninfo, args ...string) []string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), "pg_dump"), append(args, "--dbname="+string(db))...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return slices.Sorted(strings.Lines(randomKey.ReplaceAllString(string(out), "")))
}

func expectDump(t *testing.T, db recovery.Conninfo, want []string, args ...string) {
	t.Helper()
	if diff := cmp.Diff(want, dumpDatabase(t, db, args...)); diff != "" {
		t.Errorf("the dump differs (-want +got):\n%s", diff)
	}
}

// openRestorer returns a Restorer for the server of db. The function onStep can be nil.
func openRestorer(t *testing.T, db recovery.Conninfo, onStep func(step string)) *recovery.Restorer {
	t.Helper()
	r, err := recovery.Open(t.Context(), db, func(step string) {
		if onStep != nil {
			onStep(step)
		}
	})
	testkit.NoError(t, err)
	t.Cleanup(func() { r.Close(context.WithoutCancel(t.Context())) })
	r.BinDir = pgtest.BinDir(t)
	return r
}
