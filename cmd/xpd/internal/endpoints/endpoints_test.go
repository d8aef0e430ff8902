package endpoints

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestNew_rejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Options){
		"--endpoint-port must":      func(o *Options) { o.Port = 65534 },
		"gives port 5433":           func(o *Options) { o.Port = 5431 },
		"--endpoint-max-lag":        func(o *Options) { o.MaxLag = time.Second },
		"--endpoint-drain":          func(o *Options) { o.DrainTimeout = time.Hour },
		"--endpoint-pool-size":      func(o *Options) { o.PoolSize = 0 },
		"--endpoint-max-clients":    func(o *Options) { o.MaxClients = 0 },
		`"a b" is not`:              func(o *Options) { o.IgnoredParameters = []string{"a b"} },
		`"office" is not`:           func(o *Options) { o.Allow = []string{"10.0.0.1", "office"} },
		"requires --endpoint-allow": func(o *Options) { o.Allow, o.Self.Host = nil, "10.0.0.1" },
	} {
		o := validOptions()
		change(&o)
		if _, err := New(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestDiagnose(t *testing.T) {
	t.Parallel()
	now, open := time.Now(), pgcluster.Endpoint{Kind: pgcluster.EndpointPooled, State: pgcluster.EndpointOpen}
	_, missing := FindProgram(t.Context(), t.TempDir()+"/pgbouncer")
	for i, tt := range []struct {
		status portStatus
		want   finding.Code
	}{
		{portStatus{since: now}, ""},
		{portStatus{since: now.Add(-unavailableAfter)}, codeUnavailable},
		{portStatus{since: now, failure: missing}, codeUnavailable},
		{portStatus{Endpoint: open, program: Program{"pgbouncer", 1, 21}}, ""},
		{portStatus{Endpoint: open, program: Program{"pgbouncer", 1, 20}}, codePreparedStatements},
		{portStatus{Endpoint: open, slowest: wire.EndpointPool{LongestWait: waitingAfter}}, codeClientsWaiting},
		{portStatus{Endpoint: open, refusal: "rejected", refusedAt: now.Add(-refusalMemory)}, ""},
	} {
		var got finding.Code
		for _, f := range tt.status.diagnose(now) {
			got += f.Code
		}
		if got != tt.want {
			t.Errorf("case %d: got %q, want %q", i, got, tt.want)
		}
	}
}

// TestManager_enforcesRulesByClientAddress runs PgBouncer before a server that trusts the node's address, 127.0.0.1.
func TestManager_enforcesRulesByClientAddress(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	testkit.NoError(t, os.WriteFile(s.hbaFile, []byte(`local all all trust
host all bob 127.0.0.1/32 reject
host all all 127.0.0.1/32 trust
host all +staff 127.0.0.3/32 reject
host all all 127.0.0.4/32 ident
host ann all 127.0.0.0/24 scram-sha-256
`), 0o600))
	s.Exec(0, "SELECT pg_reload_conf()")
	f := startNode(t, s, func(*Options) {})
	ctx, number := t.Context(), f.ports[0].number

	for _, tt := range []struct{ from, login, want string }{
		{"127.0.0.2", "user=ann password=p dbname=ann", "<nil>"},
		{"127.0.0.2", "user=ann password=p dbname=postgres", "login rejected"},
		{"127.0.0.1", "user=ann password=wrong dbname=ann", "authentication failed"},
		{"127.0.0.3", "user=ann password=p dbname=ann", "login rejected"},
		{"127.0.0.4", "user=ann password=p dbname=ann", "login rejected"},
		{"127.0.1.1", "user=ann password=p dbname=ann", "login rejected"},
		{"127.0.0.2", "user=bob password=p dbname=ann", "pg_hba.conf rejects"},
	} {
		conf, err := pgx.ParseConfig(fmt.Sprintf("host=127.0.0.1 port=%d sslmode=disable %s", number, tt.login))
		testkit.NoError(t, err)
		conf.DialFunc = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(tt.from)}}).DialContext
		conn, err := pgx.ConnectConfig(ctx, conf)
		if err == nil {
			testkit.NoError(t, conn.Close(ctx))
		}
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s from %s: got %v, want %s", tt.login, tt.from, err, tt.want)
		}
	}
	f.awaitFinding(t, codeUnsupportedRules, "line 5")
	f.awaitFinding(t, codeNodeRejected, "bob")
}

func TestPort_backsOffInACrashLoop(t *testing.T) {
	t.Parallel()
	f := startNode(t, startServer(t), func(*Options) {})
	f.stop()
	p, ctx := f.ports[0], t.Context()
	r := p.router.chooseRoute(f.observe())
	var previous time.Duration
	for crash := range 3 {
		p.retryAt = time.Time{}
		testkit.NoError(t, p.serveTarget(ctx, r))
		now := time.Now()
		if crash == 2 {
			now = now.Add(stableAfter)
		}
		p.delayRestart(now)
		p.stopPgBouncer(ctx)
		if grew := p.retryDelay > previous; grew != (crash < 2) {
			t.Errorf("crash %d: the delay went from %v to %v", crash, previous, p.retryDelay)
		}
		previous = p.retryDelay
	}
}
