package pgconf

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestPostgresqlConf(t *testing.T) {
	t.Parallel()
	n := Node{
		ID: "n1", Dir: "/x/conf", SocketDir: "/x/run",
		Members:  []pgcluster.Member{{ID: "n1", Host: "10.0.0.1", PGPort: 5432}, {ID: "n2", Host: "10.0.0.2", PGPort: 5433}},
		Settings: map[string]string{"shared_buffers": "1GB", "search_path": `a'b\c`},
	}
	got := n.PostgreSQLConf(Ordered{Sync: Nobody, Upstream: "n2", Stream: 7})
	for _, want := range []string{
		"default_transaction_read_only = 'on'\n",
		"shared_buffers = '1GB'\n",
		`search_path = 'a''b\\c'` + "\n",
		"synchronous_standby_names = 'ANY 1 (_nobody)'\n",
		"restart_after_crash = 'off'\n",
		"primary_slot_name = 'xpd_7_n1'\n",
		"wal_sender_timeout = '1min'\n", "-c wal_sender_timeout=4s",
		"host=''10.0.0.2''", "port=''5433''", "application_name=''n1''", "passfile=''/x/conf/upstream.pgpass''",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
	if strings.Contains(strings.ToLower(got), "password=") {
		t.Error("a password in postgresql.conf would survive a recruit")
	}
	n.TLS = true
	got = n.PostgreSQLConf(Ordered{Upstream: "n2", Stream: 7})
	for _, want := range []string{
		"ssl = 'on'\n", "ssl_cert_file = '/x/conf/node.pem'\n", "ssl_min_protocol_version = 'TLSv1.3'\n",
		"sslmode=''verify-full''", "sslrootcert=''/x/conf/ca.crt''",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("with TLS: no %q in:\n%s", want, got)
		}
	}
	for _, want := range []string{"primary_conninfo = ''\n", "primary_slot_name = ''\n"} {
		if got := n.PostgreSQLConf(Detached()); !strings.Contains(got, want) {
			t.Errorf("a detached standby has an upstream: no %q", want)
		}
	}
}

// Check rejects a configuration directory whose path would make the walreceiver truncate primary_conninfo, or that
// contains a comma.
func TestNode_Check(t *testing.T) {
	t.Parallel()
	n := Node{ID: "n1", Members: []pgcluster.Member{
		{ID: "n1", Host: "10.0.0.1", PGPort: 5432},
		{ID: "n2", Host: strings.Repeat("long-name.", 10) + "example", PGPort: 5432},
	}}
	for _, n.TLS = range []bool{false, true} {
		n.Dir = ConfigDir("/srv/databases/" + strings.Repeat("x", 60) + "/pg/conf")
		if err := n.Check(); err != nil {
			t.Errorf("an ordinary directory: %v", err)
		}
		n.Dir = ConfigDir("/" + strings.Repeat("x", 800))
		if err := n.Check(); err == nil {
			t.Error("a path that is too long for primary_conninfo was accepted")
		}
		n.Dir = "/srv/a,b/pg/conf"
		if err := n.Check(); err == nil {
			t.Error("a path with a comma was accepted")
		}
	}
}

func TestHBAConf(t *testing.T) {
	t.Parallel()
	n := Node{Members: []pgcluster.Member{{ID: "n1", Host: "10.0.0.1"}, {ID: "n2", Host: "fd00::2"}, {ID: "n3", Host: "db3.example"}}}
	none := &Adopted{}
	const head = `# Written by xpd. Changes are overwritten.
local all all trust
local replication all trust
host replication xpd_replication 10.0.0.1/32 scram-sha-256
host all xpd_admin 10.0.0.1/32 scram-sha-256
host replication xpd_replication db3.example scram-sha-256
host all xpd_admin db3.example scram-sha-256
host replication xpd_replication fd00::2/128 scram-sha-256
host all xpd_admin fd00::2/128 scram-sha-256
`
	if diff := cmp.Diff(head+"host all xpd all scram-sha-256\n", n.HBAConf(Ordered{Serving: true}, none)); diff != "" {
		t.Errorf("open (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(head+"host all xpd all reject\n", n.HBAConf(Ordered{Locked: true, Serving: true}, none)); diff != "" {
		t.Errorf("locked (-want +got):\n%s", diff)
	}
	if got := n.HBAConf(Ordered{}, none); strings.Contains(got, "host replication") {
		t.Errorf("standbys may log in before the slots are in order:\n%s", got)
	}
	n.TLS = true
	secure := strings.ReplaceAll(strings.ReplaceAll(head, "\nhost ", "\nhostssl "), "scram-sha-256\n", "scram-sha-256 clientcert=verify-ca\n") +
		"hostssl all xpd all scram-sha-256 clientcert=verify-ca\nhostnossl all xpd_admin,xpd_replication,xpd all reject\n"
	if diff := cmp.Diff(secure, n.HBAConf(Ordered{Serving: true}, none)); diff != "" {
		t.Errorf("with TLS (-want +got):\n%s", diff)
	}
	if got := (Node{Members: []pgcluster.Member{{Host: "all"}}}).HBAConf(Ordered{}, none); !strings.Contains(got, "host all xpd_admin \"all\" scram") {
		t.Errorf("a host with the name all admits every address:\n%s", got)
	}
	loopback := Node{Members: []pgcluster.Member{{Host: "127.0.0.2"}, {Host: "127.0.0.3"}, {Host: "localhost"}, {Host: "::1"}}}.memberAddresses()
	if diff := cmp.Diff([]string{"127.0.0.0/8", "::1/128"}, loopback); diff != "" {
		t.Errorf("loopback (-want +got):\n%s", diff)
	}
}
