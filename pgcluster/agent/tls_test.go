package agent_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// testAuthority issues certificates in the same way as the command xpd certs.
type testAuthority struct {
	t    *testing.T
	spec certs.Spec
}

func newTestAuthority(t *testing.T) testAuthority {
	t.Helper()
	return testAuthority{t: t, spec: certs.Spec{
		Dir: filepath.Join(t.TempDir(), "tls"), Cluster: "test", CALife: time.Hour, NodeLife: time.Hour,
		Nodes: []certs.Request{{Node: "n1", Hosts: []string{"127.0.0.1"}}, {Node: "n2", Hosts: []string{"127.0.0.1"}}},
	}}
}

func (b testAuthority) issueCerts(change func(*certs.Spec)) {
	b.t.Helper()
	o := b.spec
	if change != nil {
		change(&o)
	}
	if _, err := certs.Make(o); err != nil {
		b.t.Fatal(err)
	}
}

func (b testAuthority) openStore(id pgcluster.NodeID) *certs.Store {
	b.t.Helper()
	s, err := certs.Open(filepath.Join(b.spec.Dir, string(id)), slog.New(slog.NewTextHandler(b.t.Output(), nil)))
	if err != nil {
		b.t.Fatal(err)
	}
	return s
}

// connectSocket connects as the superuser over the Unix socket.
func (n *node) connectSocket(database string) *pgx.Conn {
	n.t.Helper()
	conn, err := pgx.Connect(n.t.Context(), fmt.Sprintf("host='%s' port=%d user=%s dbname=%s",
		filepath.Join(n.opts.Dir, "pg", "run"), n.member.PGPort, agent.AdminRole, database))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// dial connects from a loopback address other than the node's own. The connection uses TLS unless secure is nil.
func (n *node) dial(user, password string, secure *tls.Config) (*pgx.Conn, error) {
	n.t.Helper()
	database := agent.Database
	if user == agent.AdminRole {
		database = "postgres"
	}
	config, err := pgx.ParseConfig(n.dsn(user, password, database))
	if err != nil {
		n.t.Fatal(err)
	}
	config.DialFunc = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 77)}}).DialContext
	if config.TLSConfig = secure; secure != nil {
		secure.ServerName = n.member.Host
	}
	conn, err := pgx.ConnectConfig(n.t.Context(), config)
	if err == nil {
		n.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	}
	return conn, err
}

// readCertSerial returns the serial number of the certificate that the server presents.
func (n *node) readCertSerial(secure *tls.Config) string {
	n.t.Helper()
	conn, err := n.dial(agent.ServiceRole, n.opts.Secrets.Service, secure)
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close(n.t.Context())
	return conn.PgConn().Conn().(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// checkStreamEncrypted checks that a standby streams from n over TLS 1.3, with its own client certificate.
func checkStreamEncrypted(t *testing.T, n *node, standby pgcluster.NodeID) {
	t.Helper()
	const sql = `
SELECT s.ssl::text || ' ' || s.version || ' ' || s.client_dn FROM pg_stat_replication r JOIN pg_stat_ssl s USING (pid)
WHERE r.application_name = $1`
	if got, want := query[string](t, n.connectSocket("postgres"), sql, string(standby)), "true TLSv1.3 /O=xpd/CN="+string(standby); got != want {
		t.Errorf("%s streams from %s with %q, want %q", standby, n.member.ID, got, want)
	}
}

// Cloning, streaming, promotion and rewinding all work when TLS is required.
func TestAgent_TLS(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	b := newTestAuthority(t)
	b.issueCerts(nil)
	stores := map[pgcluster.NodeID]*certs.Store{"n1": b.openStore("n1"), "n2": b.openStore("n2")}
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.TLS = stores[o.Node]
		o.Settings["ssl"] = "off" // With TLS enabled, xpd manages this setting and refuses the value.
	})
	n1, n2 := nodes[0], nodes[1]
	initCluster(nodes, true)
	n1.awaitReport("a complaint", func(r pgcluster.Report) bool {
		return slices.Equal(r.Refused, []string{"ssl=off: managed by xpd when --tls-dir is set"})
	})
	checkStreamEncrypted(t, n1, "n2")
	exec(t, n1.connectSocket(agent.Database), "CREATE TABLE t (v int)")
	exec(t, n1.connectSocket(agent.Database), "CREATE ROLE shop LOGIN PASSWORD 'swordfish'")
	exec(t, n1.connectSocket(agent.Database), "GRANT CONNECT ON DATABASE xpd TO shop")

	t.Run("who is let in from elsewhere", func(t *testing.T) { //nolint:paralleltest // a step
		secrets := n1.opts.Secrets
		withoutCert, peer := stores["n2"].ClientConfig(), stores["n2"].NodeClientConfig()
		for _, tt := range []struct {
			name, user, password string
			secure               *tls.Config
			allowed              bool
		}{
			{"the service in the clear", agent.ServiceRole, secrets.Service, nil, false},
			{"an application in the clear", "shop", "swordfish", nil, false},
			{"an application", "shop", "swordfish", withoutCert, true},
			{"an application without its password", "shop", "wrong", withoutCert, false},
			{"a member in the clear", agent.AdminRole, secrets.Admin, nil, false},
			{"the service without a certificate", agent.ServiceRole, secrets.Service, withoutCert, false},
			{"the service", agent.ServiceRole, secrets.Service, peer, true},
			{"the service without its password", agent.ServiceRole, "wrong", peer, false},
			{"a member without a certificate", agent.AdminRole, secrets.Admin, withoutCert, false},
			{"a member", agent.AdminRole, secrets.Admin, peer, true},
			{"a member without its password", agent.AdminRole, "wrong", peer, false},
		} {
			_, err := n1.dial(tt.user, tt.password, tt.secure)
			refused, ok := errors.AsType[*pgconn.PgError](err)
			if tt.allowed && err != nil || !tt.allowed && (!ok || refused.Code[:2] != "28") {
				t.Errorf("%s: %v, want allowed = %v", tt.name, err, tt.allowed)
			}
		}
	})
	t.Run("new certificates", func(t *testing.T) { //nolint:paralleltest // a step
		const walsender = "SELECT pid FROM pg_stat_replication"
		pid, before := query[int](t, n1.connectSocket("postgres"), walsender), n1.readCertSerial(stores["n1"].NodeClientConfig())
		b.issueCerts(func(o *certs.Spec) { o.Renew = true })
		for _, s := range stores {
			if err := s.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		deadline := time.Now().Add(waitTimeout)
		for n1.readCertSerial(stores["n1"].NodeClientConfig()) == before {
			if time.Now().After(deadline) {
				t.Fatal("the old certificate is still shown")
			}
		}
		if got := query[int](t, n1.connectSocket("postgres"), walsender); got != pid {
			t.Error("the standby was disconnected for new certificates")
		}
		for _, nd := range nodes {
			for _, name := range []string{"ca.crt", "node.pem"} {
				info, err := os.Stat(filepath.Join(nd.opts.Dir, "pg", "conf", name))
				if err != nil || info.Mode().Perm() != 0o600 {
					t.Errorf("%s of %s: %v, %v", name, nd.member.ID, info.Mode(), err)
				}
			}
		}
	})
	t.Run("a failover, and a rewind", func(t *testing.T) { //nolint:paralleltest // a step
		n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
		admin := n1.connectSocket(agent.Database)
		exec(t, admin, "SET synchronous_commit = local")
		exec(t, admin, "SET default_transaction_read_only = off")
		exec(t, admin, "INSERT INTO t VALUES (100)")
		n1.kill9()
		n1.awaitReport("crash", pgcluster.Report.Down)
		lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1"), Barrier: true, Open: true}
		n2.submitOrder(lead)
		promoted := n2.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Role == pgcluster.RolePrimary && r.Position.Timeline == 2 })
		n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 22), Upstream: "n2", Lineage: promoted.Lineage})
		n2.awaitReport("opening", func(r pgcluster.Report) bool { return r.Open == 2 })
		checkStreamEncrypted(t, n2, "n1")
		if saved, _ := filepath.Glob(filepath.Join(n1.opts.Dir, "pg", "diverged", "1-*", "00000001*")); len(saved) == 0 {
			t.Error("the node was not rewound: no diverged WAL was saved")
		}
		if got := query[int](t, n1.connectSocket(agent.Database), "SELECT count(*)::int FROM t"); got != 0 {
			t.Errorf("%d rows of the lost commit are back", got)
		}
	})
	t.Run("settings of its own, taken back", func(t *testing.T) { //nolint:paralleltest // a step
		exec(t, n2.connectSocket("postgres"), "ALTER SYSTEM SET ssl = off")
		exec(t, n2.connectSocket("postgres"), "SELECT pg_reload_conf()")
		n2.awaitReport("encryption again", func(r pgcluster.Report) bool {
			_, err := n2.dial(agent.ServiceRole, n2.opts.Secrets.Service, stores["n2"].NodeClientConfig())
			return len(r.Overrides) > 0 && err == nil
		})
	})
	t.Run("a certificate of somebody else's at a start", func(t *testing.T) { //nolint:paralleltest // a step
		exec(t, n1.connectSocket("postgres"), "ALTER SYSTEM SET ssl_cert_file = '/nowhere'")
		n1.kill9() // The crash comes before the agent can revert the setting.
		n1.awaitReport("crash", pgcluster.Report.Down)
		n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 23), Upstream: "n2", Lineage: n2.Report().Lineage})
		checkStreamEncrypted(t, n2, "n1")
		n1.awaitReport("the override", func(r pgcluster.Report) bool { return len(r.Overrides) == 1 })
	})
	t.Run("a successor", func(t *testing.T) { //nolint:paralleltest // a step
		n2.stopAgent(false)
		n2.startAgent()
		n2.awaitReport("running", pgcluster.Report.Running)
		n2.readCertSerial(stores["n2"].NodeClientConfig())
		checkStreamEncrypted(t, n2, "n1")
	})
}

// A standby does not clone from an upstream whose certificate is from another CA.
func TestAgent_TLS_refusesUnknownPeer(t *testing.T) {
	t.Parallel()
	b, foreign := newTestAuthority(t), newTestAuthority(t)
	b.issueCerts(nil)
	foreign.issueCerts(nil)
	stores := map[pgcluster.NodeID]*certs.Store{"n1": foreign.openStore("n1"), "n2": b.openStore("n2")}
	nodes := newNodesWith(t, 2, func(o *agent.Options) { o.TLS = stores[o.Node] })
	n1, n2 := nodes[0], nodes[1]
	system := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)}).SystemID
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 2), Barrier: true, Open: true})
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 3), SystemID: system, Upstream: "n1"})
	n2.awaitReport("refusal", func(r pgcluster.Report) bool { return r.Order.Kind == pgcluster.OrderFollow && r.Order.Error != "" })
	if _, err := os.Stat(filepath.Join(n2.opts.Dir, "pg", "data")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the standby cloned from an untrusted server: %v", err)
	}
}
