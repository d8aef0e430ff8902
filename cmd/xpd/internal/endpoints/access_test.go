package endpoints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

func validOptions() Options {
	return Options{
		Config: Config{Port: 6433, Allow: []string{"10.0.0.0/8"}, MaxLag: 10 * time.Second, PoolSize: 2, MaxClients: 10},
		Self:   pgcluster.Member{ID: "n1", Host: "127.0.0.1", PGPort: 5433},
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	}
}

// server is a PostgreSQL server whose login roles ann and bob can connect to the databases ann and postgres.
type server struct {
	*pgtest.Cluster
	hbaFile string
}

func startServer(t *testing.T) server {
	t.Helper()
	s := server{Cluster: pgtest.NewCluster(t, 1)}
	for _, sql := range []string{
		"CREATE ROLE staff", "CREATE ROLE team IN ROLE staff", "CREATE ROLE ann LOGIN PASSWORD 'p' IN ROLE team", "CREATE ROLE bob LOGIN SUPERUSER PASSWORD 'p'",
		"CREATE DATABASE ann", "ALTER DATABASE template1 ALLOW_CONNECTIONS false",
		// No rule may admit these roles.
		"CREATE ROLE xpd LOGIN PASSWORD 'p'", "CREATE ROLE expired LOGIN PASSWORD 'p' VALID UNTIL '2000-01-01'", "CREATE ROLE disabled PASSWORD 'p'",
		"CREATE ROLE \"two\nlines\" LOGIN PASSWORD 'p'", "CREATE ROLE old LOGIN PASSWORD 'md5" + strings.Repeat("0", 32) + "'",
	} {
		s.Exec(0, sql)
	}
	conn, err := s.connect(t.Context(), pgcluster.Member{})
	testkit.NoError(t, err)
	defer conn.Close(t.Context())
	testkit.NoError(t, conn.QueryRow(t.Context(), "SHOW hba_file").Scan(&s.hbaFile))
	return s
}

func (s server) connect(ctx context.Context, _ pgcluster.Member) (*pgx.Conn, error) {
	return pgx.Connect(ctx, s.DSN(0))
}

func TestTranslateAccess(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	conn, err := s.connect(t.Context(), pgcluster.Member{})
	testkit.NoError(t, err)
	defer conn.Close(t.Context())
	m, err := New(validOptions())
	testkit.NoError(t, err)
	for _, tt := range []struct{ rules, want, unsupported string }{
		{"host all all all scram-sha-256", "host all ann 10.0.0.0/8 scram-sha-256\nhost all bob 10.0.0.0/8 scram-sha-256", ""},
		{"host ann bob 10.1.2.3/16 reject\nhost ann bob 0.0.0.0/0 md5", "host ann bob 10.1.0.0/16 reject\nhost ann bob 10.0.0.0/8 scram-sha-256", ""},
		{"hostnossl ann +staff 10.1.0.0 255.255.0.0 trust", "hostnossl ann ann 10.1.0.0/16 scram-sha-256", ""},
		{"hostnogssenc sameuser all all md5", "host ann ann 10.0.0.0/8 scram-sha-256\nhost bob bob 10.0.0.0/8 scram-sha-256", ""},
		{"host samerole ann all reject", "host staff,team,ann ann 10.0.0.0/8 reject", ""},
		{"local all all trust\nhost replication all all md5\nhost all xpd all ident\nhost all all ::/0 md5\nhost all all 11.0.0.0/8 md5", "", ""},
		{"host ann bob 10.1.0.0/16 ident", "host ann bob 10.1.0.0/16 reject", "line 1 (method ident)"},
		{"host ann bob samenet reject", "host ann bob 10.0.0.0/8 reject", "line 1 (address samenet)"},
		{"host ann bob 10.0.0.1 255.0.0.255 reject", "host ann bob 10.0.0.0/8 reject", "line 1 (address 10.0.0.1)"},
		{"host ann bob app.invalid md5", "", "line 1 (address app.invalid)"},
		{`host ann "all" all md5`, "", "line 1 (regular expression or quoted keyword)"},
		{"host /^a bob all reject", "host all bob 10.0.0.0/8 reject", "line 1 (regular expression or quoted keyword)"},
		{"host all all all md5\nnonsense", "", "line 2 (invalid, so all logins are rejected)"},
	} {
		testkit.NoError(t, os.WriteFile(s.hbaFile, []byte(tt.rules+"\n"), 0o600))
		c, err := readCatalog(t.Context(), conn, m.networks, "")
		testkit.NoError(t, err)
		files := c.access
		got := []string{strings.TrimSpace(strings.ReplaceAll(files.hba, `"`, "")), strings.Join(files.unsupported, ",")}
		if diff := cmp.Diff([]string{tt.want, tt.unsupported}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.rules, diff)
		}
	}
	for method, want := range map[string]bool{"md5": true, "scram-sha-256": false} {
		testkit.NoError(t, os.WriteFile(s.hbaFile, []byte("host all all all "+method+"\n"), 0o600))
		c, err := readCatalog(t.Context(), conn, m.networks, "")
		testkit.NoError(t, err)
		if findings := fmt.Sprint(c.diagnose()); strings.Contains(findings, "MD5 hashes: old") != want {
			t.Errorf("with the method %s, the findings are %s", method, findings)
		}
	}
}

func TestTranslateMethod_rejectsClientCertificates(t *testing.T) {
	t.Parallel()
	if method, reason := (hbaRule{Method: "scram-sha-256", HasOptions: true}).translateMethod(); method != "reject" || reason == "" {
		t.Errorf("got method %s and reason %q", method, reason)
	}
}

func TestCatalogWatcher_rejectsLoginsWhenRulesAreOutdated(t *testing.T) {
	t.Parallel()
	o := validOptions()
	o.Connect = func(context.Context, pgcluster.Member) (*pgx.Conn, error) { return nil, errors.New("unreachable") }
	m, err := New(o)
	testkit.NoError(t, err)
	w, start := m.catalogs[0], time.Now()
	w.catalog = &catalog{access: &accessFiles{hba: "earlier rules"}}
	w.followRoute(route{action: actionServe, target: target{o.Self, 1}})
	for _, elapsed := range []time.Duration{0, maxCatalogFailure - 1, maxCatalogFailure} {
		w.refresh(t.Context(), start.Add(elapsed))
		c, err := w.current()
		if outdated := elapsed == maxCatalogFailure; (c.access.hba == "") != outdated || (err != nil) != outdated {
			t.Errorf("after %v: rules %q, error %v", elapsed, c.access.hba, err)
		}
	}
}
