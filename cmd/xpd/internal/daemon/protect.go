package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/console/session"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// missingProtection lists which of the flags for TLS and tokens are not set.
func (o Options) missingProtection() []string {
	var missing []string
	if o.TLSDir == "" {
		missing = append(missing, "--tls-dir (xpd certs creates the files)")
	}
	if o.TokenFile == "" {
		missing = append(missing, "--tokens (xpd token create creates the file)")
	}
	return missing
}

// checkExposed rejects a non-loopback address without TLS and tokens, unless Unprotected is set.
func (o Options) checkExposed(self pgcluster.Member) error {
	missing := o.missingProtection()
	if o.Unprotected || len(missing) == 0 || !o.isExposed(self) {
		return nil
	}
	if o.ListenAll {
		self.Host = "all addresses"
	}
	return fmt.Errorf("node %s would serve on %s without protection: specify %s, use a loopback address, or specify --unprotected on a trusted network",
		o.Node, self.Host, strings.Join(missing, " and "))
}

// isExposed reports whether other hosts can reach this node.
func (o Options) isExposed(self pgcluster.Member) bool { return o.ListenAll || !self.IsLoopback() }

// protection holds the node's TLS and authentication state.
type protection struct {
	certs  *certs.Store   // nil if TLS is disabled
	tokens *access.Tokens // nil if no tokens are required
	guard  *access.Guard

	sessions *session.Store // console sessions

	dropReplaced func(context.Context) error // removes tokens that the token file overrides; set only if tokens are required
}

// initProtection loads this node's certificate and tokens, and creates the access guard and the session store.
func (d *daemon) initProtection(ctx context.Context) (err error) {
	if err := d.checkHostNames(); err != nil {
		return err
	}
	for _, origin := range d.Origins {
		if err := access.CheckOrigin(origin); err != nil {
			return fmt.Errorf("--allow-origin %w", err)
		}
	}
	if d.Proxy != nil && d.TokenFile == "" {
		return errors.New("--sign-in-proxy requires --tokens: without tokens, every client has full access, whether signed in or not")
	}
	if err := d.checkOIDC(); err != nil {
		return err
	}
	if missing := d.missingProtection(); len(missing) > 0 && d.isExposed(d.self) {
		d.Logger.WarnContext(ctx, "this node is unprotected: anyone who can reach the node can change experiments and the cluster",
			"address", d.self.Host, "missing", strings.Join(missing, ", "))
	}
	if d.TLSDir != "" {
		if d.certs, err = openCerts(d.Options, d.self); err != nil {
			return err
		}
		promauto.With(d.Registry).NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_tls_certificate_expiry_timestamp_seconds",
			Help: "Expiry time of this node's certificate or of its CA, whichever is earlier, in Unix seconds.",
		}, func() float64 { return float64(d.certs.NotAfter().Unix()) })
	}
	if d.TokenFile != "" {
		if d.tokens, err = access.Open(d.TokenFile, d.Logger); err != nil {
			return fmt.Errorf("--tokens: %w", err)
		}
		d.tokens.UseRegistry(func() *pgcluster.Roster { return d.raft.Roster() }) // d.raft is opened later.
		d.dropReplaced = func(ctx context.Context) error { return clusterapi.DropReplaced(ctx, d.clusterOptions()) }
	}
	if d.sessions, err = openSessions(ctx, d); err != nil {
		return err
	}
	d.guard = access.New(access.Options{
		Tokens: d.tokens, NodeToken: d.Secret.Password(pgcluster.PasswordNode), RequireNodeCert: d.certs != nil,
		SigningSecret: d.Secret, SignIn: d.Proxy, GroupRoles: d.OIDC.GroupRoles, SignIns: d.sessions, BrowserProxy: d.PageProxy, BrowserRate: d.PageRate,
		IsRemoved: d.membership.isBanned, IsOwnHostName: d.isKnownHostName, Origins: d.Origins, Admit: admit, Logger: d.Logger, Registry: d.Registry,
	})
	return nil
}

// isKnownHostName reports whether name is a valid host name for the cluster. Besides the flags, it checks the Raft
// state, where a joining node learns its peers' names, and the certificate, which may list more names.
func (d *daemon) isKnownHostName(name string) bool {
	isName := func(other string) bool { return strings.EqualFold(name, other) }
	hasHost := func(m pgcluster.Member) bool { return isName(m.Host) }
	state := d.membership.state.Load()
	return slices.ContainsFunc(d.HostNames, isName) || slices.ContainsFunc(d.Members, hasHost) ||
		state != nil && (slices.ContainsFunc(state.Members, hasHost) || slices.ContainsFunc(state.PeerMembers(), hasHost)) ||
		d.certs != nil && d.certs.IsValidFor(name)
}

// checkHostNames rejects names that could never match a request, and the empty name, which would match every request
// without a host.
func (o Options) checkHostNames() error {
	for _, name := range o.HostNames {
		if name == "" || strings.ContainsAny(name, ":/ ") || strings.HasSuffix(name, ".") {
			return fmt.Errorf("invalid --host-name %q: specify only a host name, such as lb.example, without scheme or port", name)
		}
	}
	return nil
}

// openCerts loads the TLS directory and checks the node name and host in the certificate, as the other nodes will.
func openCerts(o Options, self pgcluster.Member) (*certs.Store, error) {
	s, err := certs.Open(o.TLSDir, o.Logger)
	if err != nil {
		return nil, fmt.Errorf("--tls-dir: %w", err)
	}
	if s.Node() != self.ID {
		return nil, fmt.Errorf("--tls-dir: the certificate in %s is for node %s, but this node is %s: copy the directory that xpd certs created for %s",
			o.TLSDir, s.Node(), self.ID, self.ID)
	}
	_, pem := s.PEM()
	pair, err := tls.X509KeyPair(pem, pem)
	if err == nil {
		err = pair.Leaf.VerifyHostname(self.Host)
	}
	if err != nil {
		return nil, fmt.Errorf("--tls-dir: the other nodes reach this node at %s, but its certificate is not valid for that address: "+
			"create a new certificate with xpd certs: %w", self.Host, err)
	}
	return s, nil
}

// clientTLS returns the source of the TLS configuration for connections to other nodes, or nil without TLS.
func (p *protection) clientTLS() func() *tls.Config {
	if p.certs == nil {
		return nil
	}
	return p.certs.NodeClientConfig
}

// serverTLS returns the TLS configuration of the HTTP server, or nil without TLS.
func (p *protection) serverTLS() *tls.Config {
	if p.certs == nil {
		return nil
	}
	return p.certs.ServerConfig()
}

// raftTLS returns the TLS configuration for Raft. Without TLS it returns nil, and Raft trusts every caller.
func (d *daemon) raftTLS() *raftstore.TLS {
	if d.certs == nil {
		return nil
	}
	return &raftstore.TLS{Server: d.certs.NodeServerConfig(d.mayConnect), Client: d.certs.NodeClientConfig, Hold: d.revocationWatch()}
}

// mayConnect reports whether the node id may open connections to this node.
func (d *daemon) mayConnect(id pgcluster.NodeID) bool { return !d.membership.isBanned(id) }

// revocationWatch returns a function that watches a connection and closes it once its certificate would be rejected. It
// returns nil without TLS.
func (d *daemon) revocationWatch() func(net.Conn, []*x509.Certificate) func() {
	if d.certs == nil {
		return nil
	}
	return func(conn net.Conn, peer []*x509.Certificate) func() {
		return d.certs.TrackConn(conn, peer, d.mayConnect)
	}
}

// reloadStages returns the stages that keep the certificates and tokens current, and that probe the identity provider.
func (p *protection) reloadStages(o Options) []stage {
	var stages []stage
	if p.certs != nil {
		stages = append(stages, stage{"certificates", p.certs.Run})
	}
	if p.tokens != nil {
		stages = append(stages, stage{"tokens", p.tokens.Run}, stage{"replaced tokens", p.dropReplaced})
	}
	if o.OIDC.Client != nil {
		stages = append(stages, stage{"OpenID Connect", o.probeOIDCProvider})
	}
	if o.Reload != nil {
		stages = append(stages, stage{"reload", func(ctx context.Context) error { return p.reloadOnSignal(ctx, o) }})
	}
	return stages
}

// reloadOnSignal reloads the TLS files on each signal from o.Reload and logs the result. Certificates and tokens are
// also reloaded automatically.
func (p *protection) reloadOnSignal(ctx context.Context, o Options) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-o.Reload:
		}
		var err error
		if p.certs != nil {
			err = p.certs.Reload()
		}
		if err != nil {
			o.Logger.ErrorContext(ctx, "could not reload the TLS files; the previous files stay in use", "error", err)
			continue
		}
		o.Logger.InfoContext(ctx, "reload requested: the TLS files were reloaded, and the tokens will be reloaded within a second")
	}
}
