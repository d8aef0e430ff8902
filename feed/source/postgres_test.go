package source_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
)

// queryDatabase connects to a PostgreSQL source. It returns the single row of a query that describes the session, or the error message.
func queryDatabase(t *testing.T, from feed.From, password string) string {
	t.Helper()
	s, err := source.Open(source.Options{Feed: feed.Feed{Name: "f", From: from}, Keys: func(string) string { return password }})
	if err != nil {
		return err.Error()
	}
	defer s.Close()
	conn, err := s.Connect(t.Context())
	if err != nil {
		return err.Error()
	}
	defer conn.Close(t.Context())
	r, err := pgsource.Open(t.Context(), conn, pgsource.Options{Cursor: "id", Timeout: time.Minute, PageRows: 1, Query: `
		SELECT 1 AS id, current_user, pg_is_in_recovery(), ssl, current_setting('search_path') = 'leaked' AS leaked FROM pg_stat_ssl WHERE pid = pg_backend_pid()`})
	if err != nil {
		return err.Error()
	}
	var text string
	if err := r.ReadBatches(t.Context(), 1, 1, 1, func(b pgsource.Batch) error { text = b.Rows[0].Text; return nil }); err != nil {
		return err.Error()
	}
	return text
}

// writeServerFile replaces a file in the data directory of a server. path is a SQL expression.
func writeServerFile(c *pgtest.Cluster, server int, path, content string) {
	c.Exec(server, fmt.Sprintf(`DO $do$ BEGIN EXECUTE format('COPY (SELECT string_to_table(%%L, E''\n'')) TO %%L', $text$%s$text$, %s); END $do$`, content, path))
}

// enableTLS gives server 0 a certificate for 127.0.0.1, and returns the certificate.
func enableTLS(t *testing.T, c *pgtest.Cluster) string {
	t.Helper()
	web := httptest.NewTLSServer(nil)
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
	writeServerFile(c, 0, `current_setting('data_directory') || '/server.crt'`, cert)
	writeServerFile(c, 0, `current_setting('data_directory') || '/server.key'`, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	c.Exec(0, `COPY (SELECT WHERE false) TO PROGRAM 'chmod 600 server.key'`)
	c.Exec(0, `ALTER SYSTEM SET ssl = on`)
	return cert
}

func TestConnect_usesOnlyTheFeedsOwnSettings(t *testing.T) { //nolint:paralleltest // the test sets environment variables
	c := pgtest.NewCluster(t, 2)
	c.Exec(0, `CREATE ROLE shop LOGIN PASSWORD 'hush-1'`)
	c.WaitUntil(1, `SELECT count(*) = 1 FROM pg_roles WHERE rolname = 'shop'`)
	ca := enableTLS(t, c)
	for i := range 2 {
		writeServerFile(c, i, `current_setting('hba_file')`, "host all shop all scram-sha-256\nhost all all all trust\nhost replication all all trust")
		c.Exec(i, `ALTER SYSTEM SET work_mem = '5MB'`)
		c.Exec(i, `SELECT pg_reload_conf()`)
		c.WaitUntil(i, `SELECT current_setting('work_mem') = '5MB'`)
	}
	for name, value := range map[string]string{
		"PGPASSWORD": "hush-1", "PGOPTIONS": "-c search_path=leaked", "PGHOST": t.TempDir(), "PGSSLMODE": "disable", "PGREQUIREAUTH": "none",
		"PGSSLROOTCERT": t.TempDir(), "PGSSLCERT": t.TempDir(), "PGSSLKEY": t.TempDir(), "PGTARGETSESSIONATTRS": "standby", "PGSSLNEGOTIATION": "direct",
	} {
		t.Setenv(name, value)
	}
	hosts := strings.NewReplacer("PRIMARY", fmt.Sprint("127.0.0.1:", c.Ports()[0]), "STANDBY", fmt.Sprint("127.0.0.1:", c.Ports()[1]))
	for _, tt := range []struct{ address, ca, password, want string }{
		{"shop@PRIMARY/postgres", ca, "hush-1", `[1,"shop",false,true,false]`},
		{"shop@PRIMARY/postgres?sslmode=require", "", "hush-1", `[1,"shop",false,true,false]`},
		{"shop@PRIMARY,STANDBY/postgres?sslmode=disable&target_session_attrs=standby", "", "hush-1", `[1,"shop",true,false,false]`},
		{"shop@STANDBY,PRIMARY/postgres?sslmode=disable&target_session_attrs=read-write", "", "hush-1", `[1,"shop",false,false,false]`},
		{"shop@PRIMARY/postgres", "", "hush-1", "provide the certificate of the CA"},
		{"shop@STANDBY/postgres", ca, "hush-1", "add ?sslmode=disable"},
		{"shop@PRIMARY/postgres", ca, "", "add feed.f.password = "},
		{"shop@PRIMARY/postgres", ca, "hush-2", "check the credential feed.f.password"},
		{"postgres@PRIMARY/postgres", ca, "hush-2", "does not ask for the password"},
	} {
		got := queryDatabase(t, feed.From{Address: "postgresql://" + hosts.Replace(tt.address), CA: tt.ca}, tt.password)
		if !strings.Contains(got, tt.want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %s, want %s", tt.address, got, tt.want)
		}
	}
}

func TestConnect_leavesNoStateInPgBouncer(t *testing.T) {
	t.Parallel()
	const program = "/usr/sbin/pgbouncer"
	if _, err := os.Stat(program); err != nil {
		t.Skip("PgBouncer is not installed: make test installs it")
	}
	server, dir, port := pgtest.New(t).Config().ConnConfig, pgtest.Dir(t), pgtest.FreePorts(t, 1)[0]
	pgtest.Install(t, dir+"/users", []byte(`"shop" "hush-1"`+"\n"))
	pgtest.Install(t, dir+"/pgbouncer.ini", fmt.Appendf(nil, "[databases]\nshop = host=%s port=%d dbname=%s user=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"+
		"listen_port = %d\nunix_socket_dir =\nauth_type = scram-sha-256\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 1\n",
		server.Host, server.Port, server.Database, server.User, port))
	user, err := pgtest.Credential()
	if err != nil {
		t.Fatal(err)
	}
	pooler := exec.CommandContext(t.Context(), program, "pgbouncer.ini")
	pooler.Dir, pooler.SysProcAttr = dir, &syscall.SysProcAttr{Credential: user}
	if err := pooler.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = pooler.Wait() })

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	from := feed.From{Address: fmt.Sprintf("postgresql://shop@127.0.0.1:%d/shop?sslmode=disable", port)}
	var other *pgx.Conn // shares the only server session with the feed
	_ = poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		other, err = pgx.Connect(ctx, from.Address+"&password=hush-1&default_query_exec_mode=simple_protocol")
		return err == nil, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close(ctx)
	if got, want := queryDatabase(t, from, "hush-1"), `[1,"postgres",false,false,false]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	var state string
	err = other.QueryRow(ctx, `SELECT concat_ws(' ', current_setting('statement_timeout'), current_setting('transaction_read_only'), current_setting('IntervalStyle'), count(*))
		FROM pg_prepared_statements`).Scan(&state)
	if want := "0 off postgres 0"; state != want {
		t.Errorf("the pooled session has the state %q, %v; want %s", state, err, want)
	}
}
