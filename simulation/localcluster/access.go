package localcluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Paths inside the directory of a secured cluster.
const (
	tlsDir     = "tls"    // the CA and each node's TLS directory
	tokensFile = "tokens" // the token file that the nodes read, with hashes only
	tokenDir   = "token"  // plaintext tokens, one file for each set of roles
)

const (
	certLife = 365 * 24 * time.Hour
	// ownTokenPrefix starts the names of the tokens that this package creates. Users may add other tokens to the file.
	ownTokenPrefix = "local-"
	// renewInterval is how often RenewTokens tries a new token. A node rejects the token until the node has loaded it, so the
	// interval must be long enough to respect the node's rate limit for invalid tokens.
	renewInterval = 500 * time.Millisecond
)

// credentials holds the CA and the tokens of a secured cluster. An unsecured cluster has none.
type credentials struct {
	dir   string // the cluster's directory
	ca    *certs.CA
	caPEM []byte
	trust *tls.Config

	mu     sync.Mutex
	tokens map[string]string // by the name of the role set
}

// newCredentials loads or creates the CA in dir, and creates a token for every set of roles. It revokes the tokens of
// earlier runs.
func newCredentials(dir string) (*credentials, error) {
	d := &credentials{dir: dir}
	if err := errors.Join(makePrivateDir(filepath.Join(dir, tlsDir)), makePrivateDir(filepath.Join(dir, tokenDir))); err != nil {
		return nil, err
	}
	if err := d.openCA(); err != nil {
		return nil, err
	}
	batch, err := d.createTokens(func(access.Entry) bool { return false })
	if err != nil {
		return nil, err
	}
	return d, d.activate(batch)
}

func makePrivateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create a directory for the cluster's credentials: %w", err)
	}
	return nil
}

func (cr *credentials) caFile() string { return filepath.Join(cr.dir, tlsDir, certs.CAFile) }

// openCA loads the cluster's CA into cr, after creating the CA's files if they do not exist.
func (cr *credentials) openCA() error {
	key := filepath.Join(cr.dir, tlsDir, certs.CAKeyFile)
	keyPEM, err := os.ReadFile(key)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		cr.caPEM, keyPEM, err = certs.NewCA("local", certLife)
		if err == nil {
			err = errors.Join(writePrivateFile(cr.caFile(), cr.caPEM), writePrivateFile(key, keyPEM))
		}
	case err == nil:
		cr.caPEM, err = os.ReadFile(cr.caFile())
	}
	if err != nil {
		return fmt.Errorf("load or create the cluster's CA: %w", err)
	}
	if cr.ca, err = certs.ParseCA(cr.caPEM, keyPEM); err != nil {
		return fmt.Errorf("load or create the cluster's CA: %w", err)
	}
	cr.trust, err = certs.LoadCA(cr.caFile())
	return errors.Join(err, cr.ca.WriteLoopbackBrowserCA(filepath.Dir(key)))
}

// issueCertificate issues a certificate for m and writes the node's TLS directory.
func (cr *credentials) issueCertificate(m pgcluster.Member) error {
	hosts := []string{m.Host}
	if ip := net.ParseIP(m.Host); ip != nil && ip.IsLoopback() {
		hosts = append(hosts, "localhost")
	}
	cert, key, err := cr.ca.Issue(certs.Request{Node: m.ID, Hosts: hosts, Life: certLife})
	if err != nil {
		return err
	}
	dir := filepath.Join(cr.dir, tlsDir, string(m.ID))
	return errors.Join(makePrivateDir(dir),
		writePrivateFile(filepath.Join(dir, certs.CAFile), cr.caPEM),
		writePrivateFile(filepath.Join(dir, certs.CertFile), cert),
		writePrivateFile(filepath.Join(dir, certs.KeyFile), key))
}

// writePrivateFile atomically writes a file that only its owner can read.
func writePrivateFile(path string, text []byte) error {
	return atomicfile.ReplaceUnsynced(path, text, 0o600)
}

// flags returns the TLS and token flags of xpd run for a node.
func (cr *credentials) flags(id pgcluster.NodeID) []string {
	return []string{"--tls-dir", filepath.Join(cr.dir, tlsDir, string(id)), "--tokens", filepath.Join(cr.dir, tokensFile)}
}

// tokenBatch holds the tokens that were created together, keyed by the name of the role set. All token names end in suffix.
type tokenBatch struct {
	suffix string
	tokens map[string]string
}

// has reports whether the entry e of the token file belongs to this batch.
func (m tokenBatch) has(e access.Entry) bool { return strings.HasSuffix(e.Name, m.suffix) }

// createTokens creates a token for every set of roles and adds the tokens to the nodes' token file. A token that this package
// created earlier stays in the file only if keep returns true for it.
func (cr *credentials) createTokens(keep func(access.Entry) bool) (tokenBatch, error) {
	m := tokenBatch{suffix: "-" + strings.ToLower(rand.Text()[:8]), tokens: map[string]string{}}
	var entries []access.Entry
	for _, roles := range roleSets() {
		token, hash, err := access.NewToken()
		if err != nil {
			return m, err
		}
		set := roleSetName(roles)
		m.tokens[set] = token
		entries = append(entries, access.Entry{Name: ownTokenPrefix + set + m.suffix, Roles: roles, Hash: hash})
	}
	return m, cr.writeTokens(keep, entries...)
}

// activate makes Token and TokenFile provide the tokens of m, and writes their plaintext files.
func (cr *credentials) activate(m tokenBatch) error {
	for set, token := range m.tokens {
		if err := writePrivateFile(cr.tokenFile(set), []byte(token+"\n")); err != nil {
			return fmt.Errorf("write a token file: %w", err)
		}
	}
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.tokens = m.tokens
	return nil
}

// writeTokens adds entries to the nodes' token file. It removes this package's earlier tokens unless keep accepts them.
func (cr *credentials) writeTokens(keep func(access.Entry) bool, entries ...access.Entry) error {
	path := filepath.Join(cr.dir, tokensFile)
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the cluster's tokens: %w", err)
	}
	old, err := access.Parse(text)
	if err != nil {
		return fmt.Errorf("parse the cluster's tokens in %s: %w", path, err)
	}
	var b bytes.Buffer
	for _, e := range old {
		if !strings.HasPrefix(e.Name, ownTokenPrefix) || keep(e) {
			fmt.Fprintln(&b, e)
		}
	}
	for _, e := range entries {
		fmt.Fprintln(&b, e)
	}
	return writePrivateFile(path, b.Bytes())
}

// roleSets returns the non-empty sets of roles for which tokens are created. Viewer and admin occur only alone and in
// the full set, because combining them would quadruple the number of sets.
func roleSets() [][]access.Role {
	combinable := slices.DeleteFunc(access.TokenRoles(), func(r access.Role) bool { return r == access.RoleViewer || r == access.RoleAdmin })
	sets := [][]access.Role{{access.RoleViewer}, {access.RoleAdmin}, access.TokenRoles()}
	for bits := 1; bits < 1<<len(combinable); bits++ {
		var set []access.Role
		for i, r := range combinable {
			if bits>>i&1 == 1 {
				set = append(set, r)
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// roleSetName returns the name of a set of roles, regardless of their order. An empty list means all roles.
func roleSetName(roles []access.Role) string {
	var parts []string
	for _, r := range access.TokenRoles() {
		if len(roles) == 0 || slices.Contains(roles, r) {
			parts = append(parts, string(r))
		}
	}
	if len(parts) == len(access.TokenRoles()) {
		return "all"
	}
	return strings.Join(parts, ".")
}

func (cr *credentials) tokenFile(set string) string { return filepath.Join(cr.dir, tokenDir, set) }

func (cr *credentials) token(roles []access.Role) string {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	return cr.tokens[roleSetName(roles)]
}

// Token returns a token with exactly the given roles, or with all roles if none are given. It returns "" if the cluster is not
// secured.
func (c *Cluster) Token(roles ...access.Role) string {
	if c.creds == nil {
		return ""
	}
	return c.creds.token(roles)
}

// Trust returns a TLS client configuration that trusts the cluster's CA, or nil if the cluster is not secured.
func (c *Cluster) Trust() *tls.Config {
	if c.creds == nil {
		return nil
	}
	return c.creds.trust.Clone()
}

// Client returns a client for all nodes, in the order of Members. Its token has the given roles, or all roles if none
// are given.
func (c *Cluster) Client(roles ...access.Role) (*client.Client, error) {
	return client.NewWith(c.URLs(), client.Options{TLS: c.Trust(), Token: c.Token(roles...)})
}

// NodeClient is like Client, but for a single node.
func (c *Cluster) NodeClient(id pgcluster.NodeID, roles ...access.Role) (*client.Client, error) {
	n, err := c.node(id)
	if err != nil {
		return nil, err
	}
	return client.NewWith([]string{c.url(n.member)}, client.Options{TLS: c.Trust(), Token: c.Token(roles...)})
}

// Env returns the environment variables that configure pgctl for this cluster with the DBA role, as NAME=VALUE.
func (c *Cluster) Env() []string {
	env := []string{"PGCTL_SERVER=" + strings.Join(c.SiteURLs(FirstSite), ",")}
	if c.creds == nil {
		return env
	}
	return append(env, "PGCTL_CA="+c.creds.caFile(), "PGCTL_TOKEN_FILE="+c.TokenFile(access.RoleDBA))
}

// TokenFile returns the path of a file that contains Token(roles...), or "" if the cluster is not secured.
func (c *Cluster) TokenFile(roles ...access.Role) string {
	if c.creds == nil {
		return ""
	}
	return c.creds.tokenFile(roleSetName(roles))
}

// CAFile returns the path of the CA certificate, or "" if the cluster is not secured.
func (c *Cluster) CAFile() string {
	if c.creds == nil {
		return ""
	}
	return c.creds.caFile()
}

// RenewCertificates issues a new certificate for every node of a secured cluster, and waits until all nodes present
// their new certificates.
func (c *Cluster) RenewCertificates(ctx context.Context) error {
	members := c.currentMembers()
	before := map[pgcluster.NodeID][]byte{}
	for _, m := range members {
		presented, err := c.fetchCertificate(ctx, m)
		if err != nil {
			return err
		}
		before[m.ID] = presented
	}
	for _, m := range members {
		if err := c.creds.issueCertificate(m); err != nil {
			return err
		}
	}
	for _, m := range members {
		err := poll(ctx, pollInterval, func() error {
			presented, err := c.fetchCertificate(ctx, m)
			if err == nil && bytes.Equal(presented, before[m.ID]) {
				err = fmt.Errorf("%s still presents its old certificate", m.ID)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("renew certificates: %w", err)
		}
	}
	return nil
}

// fetchCertificate returns the certificate that m presents in a TLS handshake.
func (c *Cluster) fetchCertificate(ctx context.Context, m pgcluster.Member) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: c.Trust()}).DialContext(ctx, "tcp", m.HTTPAddr())
	if err != nil {
		return nil, fmt.Errorf("fetch the certificate of %s: %w", m.ID, err)
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw, nil //nolint:forcetypeassert // documented type
}

// RenewTokens creates new tokens, waits until all nodes accept them, and makes Token and Client use them. The old
// tokens stay valid until retire is called.
func (c *Cluster) RenewTokens(ctx context.Context) (retire func() error, err error) {
	batch, err := c.creds.createTokens(func(access.Entry) bool { return true })
	if err != nil {
		return nil, err
	}
	for _, url := range c.URLs() {
		nodeClient, err := client.NewWith([]string{url}, client.Options{TLS: c.Trust(), Token: batch.tokens[roleSetName(nil)]})
		if err != nil {
			return nil, err
		}
		err = poll(ctx, renewInterval, func() error {
			_, err := nodeClient.Cluster(ctx)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("renew tokens: %w", err)
		}
	}
	return func() error { return c.creds.writeTokens(batch.has) }, c.creds.activate(batch)
}

// url returns the base URL of m.
func (c *Cluster) url(m pgcluster.Member) string {
	if c.creds == nil {
		return "http://" + m.HTTPAddr()
	}
	return "https://" + m.HTTPAddr()
}

// get sends a GET request to m, with a token that has all roles.
func (c *Cluster) get(ctx context.Context, m pgcluster.Member, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url(m)+path, nil)
	if err != nil {
		return nil, err
	}
	if token := c.Token(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return c.http.Do(req)
}
