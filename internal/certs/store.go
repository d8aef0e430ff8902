package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	pollInterval = time.Second
	// Expiry warnings start warnBefore ahead of the expiry and repeat every warnInterval.
	warnBefore   = 30 * 24 * time.Hour
	warnInterval = 24 * time.Hour
	maxFile      = 1 << 20
)

// Store holds the certificates from a node's TLS directory. It is safe for concurrent use.
type Store struct {
	dir       string
	logger    *slog.Logger
	current   atomic.Pointer[files]
	rejection atomic.Pointer[string] // why the files on disk were rejected; nil if they are in use

	mu      sync.Mutex    // serializes reloads
	changed chan struct{} // closed and replaced when new files take effect

	connsMu sync.Mutex
	conns   map[*trackedConn]struct{}
}

// content is the text of the files in a TLS directory.
type content struct{ ca, cert, key string }

// files is the parsed and validated content of a TLS directory. All fields except sawPeer are immutable.
type files struct {
	content

	sawPeer atomic.Bool // a handshake with another node has succeeded with these files

	node     pgcluster.NodeID
	pair     tls.Certificate // the node's certificate and key
	cas      []*x509.Certificate
	roots    *x509.CertPool // cas as a pool
	notAfter time.Time      // the earliest expiry in the certificate's chain
}

// Open reads a TLS directory. The key must match the certificate. The certificate must identify a node, be signed by
// the CA, and be currently valid for both server and client authentication.
func Open(dir string, logger *slog.Logger) (*Store, error) {
	c, err := readContent(dir)
	if err != nil {
		return nil, fmt.Errorf("TLS directory: %w", err)
	}
	f, err := c.parse(time.Now())
	if err != nil {
		return nil, fmt.Errorf("TLS directory %s: %w", dir, err)
	}
	s := &Store{dir: dir, logger: logger, changed: make(chan struct{}), conns: make(map[*trackedConn]struct{})}
	s.current.Store(f)
	return s, nil
}

// Node returns the node that the certificate is for.
func (s *Store) Node() pgcluster.NodeID { return s.current.Load().node }

// IsValidFor reports whether the certificate is valid for host, which is a name or an IP address.
func (s *Store) IsValidFor(host string) bool {
	return s.current.Load().pair.Leaf.VerifyHostname(host) == nil
}

// NotAfter returns the earliest expiry of the certificate and its CA.
func (s *Store) NotAfter() time.Time { return s.current.Load().notAfter }

// RejectionReason returns the reason why the files on disk were rejected and the previous files are still in use. It returns ""
// if the files on disk are in use.
func (s *Store) RejectionReason() string {
	if reason := s.rejection.Load(); reason != nil {
		return *reason
	}
	return ""
}

// PEM returns the current CA certificates, and the node's certificate concatenated with its key. The concatenation
// ensures that a reader never gets a mismatched pair.
func (s *Store) PEM() (ca, node []byte) {
	f := s.current.Load()
	return []byte(f.ca), []byte(f.cert + "\n" + f.key)
}

// Changed returns a channel that is closed when the Store next switches to new files.
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Reload reads the files again. If they are invalid, it returns an error and keeps the previous files.
func (s *Store) Reload() error {
	c, err := readContent(s.dir)
	if err != nil {
		return err
	}
	return s.apply(c)
}

// apply validates c and switches to it, unless c is already in use. After an error, the previous files stay in use.
func (s *Store) apply(c content) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.current.Load()
	if c == old.content {
		return nil
	}
	f, err := c.parse(time.Now())
	if err != nil {
		return err
	}
	if f.node != old.node {
		return fmt.Errorf("%s is for node %s, but this node is %s: copy the TLS directory of %s", CertFile, f.node, old.node, old.node)
	}
	// Allow an unrelated CA until the first handshake with another node, because this node may have started with the
	// wrong files.
	if old.sawPeer.Load() {
		if err := f.checkContinuity(old); err != nil {
			return err
		}
	}
	s.current.Store(f)
	close(s.changed)
	s.changed = make(chan struct{})
	s.logger.Info("TLS files replaced", "dir", s.dir, "not_after", f.notAfter)
	return nil
}

// Run reloads the files when they change, closes tracked connections whose peer certificate is no longer valid, and
// warns before the certificate expires. It returns when ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var state watchState
	for {
		s.pollFiles(ctx, &state)
		s.closeInvalidConns()
		s.warnAboutExpiry(ctx, &state)
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(pollInterval):
		}
	}
}

// watchState is the state that Run keeps between polls.
type watchState struct {
	last   pollResult
	logged bool // the error in last has been logged

	warned  time.Time // when the expiry was last logged
	expired bool      // the certificate had already expired at that time
}

// pollResult is the content that one poll has read, and the reason if it was rejected.
type pollResult struct {
	content

	reason string
}

// pollFiles reads the files and applies them if they have changed. It always reads the full content, because the files
// are small and a change can preserve their sizes and timestamps. It retries rejected content on every poll, because a
// change of permissions or of the clock can make the same content valid.
func (s *Store) pollFiles(ctx context.Context, state *watchState) {
	c, err := readContent(s.dir)
	if err == nil {
		err = s.apply(c)
	}
	found := pollResult{content: c}
	if err != nil {
		found.reason = err.Error()
	}
	if err == nil {
		s.rejection.Store(nil)
	}
	switch {
	case found != state.last:
		// Report an error only if the next poll repeats it, because the files are copied one at a time.
		state.last, state.logged = found, false
	case err != nil && !state.logged:
		s.rejection.Store(&found.reason)
		s.logger.WarnContext(ctx, "could not reload the TLS files, so the previous files stay in use", "dir", s.dir, "error", err)
		state.logged = true
	}
}

func (s *Store) warnAboutExpiry(ctx context.Context, state *watchState) {
	expiry := s.NotAfter()
	left := time.Until(expiry)
	expired := left <= 0
	if left > warnBefore || (time.Since(state.warned) < warnInterval && expired == state.expired) {
		return
	}
	state.warned, state.expired = time.Now(), expired
	if expired {
		s.logger.ErrorContext(ctx, "TLS certificate has expired, so peers reject it: renew it with xpd certs and copy the files to this node",
			"dir", s.dir, "not_after", expiry)
		return
	}
	s.logger.WarnContext(ctx, "TLS certificate expires soon: renew it with xpd certs and copy the files to this node", "dir", s.dir, "not_after", expiry)
}

// readContent reads the files of a TLS directory. An unreadable file yields an empty string and an error.
func readContent(dir string) (content, error) {
	var c content
	errs := []error{checkDir(dir)}
	for _, part := range []struct {
		name string
		to   *string
	}{{CAFile, &c.ca}, {CertFile, &c.cert}, {KeyFile, &c.key}} {
		text, err := readFile(filepath.Join(dir, part.name), part.name == KeyFile)
		*part.to = string(text)
		errs = append(errs, err)
	}
	return c, errors.Join(errs...)
}

// readFile reads one file of a TLS directory after checking its size and permissions. If secret is true, the file must
// not be accessible to users other than its owner and its group.
func readFile(path string, secret bool) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s is missing: create the file with xpd certs", path)
	case err != nil:
		return nil, err
	case info.Size() > maxFile:
		return nil, fmt.Errorf("%s has %d bytes, which exceeds the limit of %d bytes", path, info.Size(), maxFile)
	case secret && info.Mode().Perm()&^0o640 != 0:
		return nil, fmt.Errorf("%s has permissions that are too open for a private key (%v): run chmod 600 on the file", path, info.Mode().Perm())
	case info.Mode().Perm()&othersWrite != 0:
		return nil, newWritableError(path, info)
	}
	return os.ReadFile(path)
}

// othersWrite has the write permission bits for the group and for others.
const othersWrite = 0o022

// checkDir rejects a directory in which other users could install their own CA.
func checkDir(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return nil //nolint:nilerr // reading the files reports the error
	}
	if info.Mode().Perm()&othersWrite != 0 {
		return newWritableError(dir, info)
	}
	return nil
}

func newWritableError(path string, info fs.FileInfo) error {
	return fmt.Errorf("users other than the owner can write to %s (%v) and change which CAs this node trusts: run chmod go-w %s", path, info.Mode().Perm(), path)
}

// parse checks that the files are consistent and that a peer would accept them at now.
func (c content) parse(now time.Time) (*files, error) {
	f := &files{content: c}
	cas, err := parseCerts([]byte(c.ca))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", CAFile, err)
	}
	if f.pair, err = tls.X509KeyPair([]byte(c.cert), []byte(c.key)); err != nil {
		return nil, fmt.Errorf("%s and %s: %w", CertFile, KeyFile, err)
	}
	f.cas, f.roots = cas, newCertPool(cas)
	if err := f.verify(now); err != nil {
		return nil, fmt.Errorf("%s: %w", CertFile, err)
	}
	return f, nil
}

// checkContinuity rejects files from a CA that is unrelated to the old files, because this node and its peers would no
// longer trust each other. Each step of a CA rotation shares a CA with the previous step.
func (f *files) checkContinuity(old *files) error {
	for _, ca := range f.cas {
		if slices.ContainsFunc(old.cas, ca.Equal) {
			return nil
		}
	}
	chain, err := f.chain()
	if err != nil {
		return err
	}
	if _, err := verifyChain(chain, old.roots, time.Now(), x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("%s and %s are not from the cluster's CA: copy files that the cluster's CA issued, "+
			"or start a CA rotation with xpd certs --rotate-ca", CAFile, CertFile)
	}
	return nil
}

// chain returns the node's certificate followed by its intermediates.
func (f *files) chain() ([]*x509.Certificate, error) {
	chain := []*x509.Certificate{f.pair.Leaf}
	for _, der := range f.pair.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("read certificate: %w", err)
		}
		chain = append(chain, c)
	}
	return chain, nil
}

// verify checks the certificate as peers do, and sets f.node and f.notAfter.
func (f *files) verify(now time.Time) error {
	var ok bool
	if f.node, ok = nodeOf(f.pair.Leaf); !ok {
		return errNoNode
	}
	chain, err := f.chain()
	if err != nil {
		return err
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		var err error
		if f.notAfter, err = verifyChain(chain, f.roots, now, usage); err != nil {
			return explainVerifyError(err, now)
		}
	}
	return nil
}

// explainVerifyError adds advice to a verification error. The text does not include the current time, so repeated
// errors are identical and are logged only once.
func explainVerifyError(err error, now time.Time) error {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		switch {
		case invalid.Reason == x509.IncompatibleUsage:
			return fmt.Errorf("the certificate must be valid for both server and client authentication: %w", err)
		case invalid.Reason == x509.Expired && now.Before(invalid.Cert.NotBefore):
			return fmt.Errorf("the certificate or its CA is not valid before %s: correct this host's clock", invalid.Cert.NotBefore.Format(time.RFC3339))
		case invalid.Reason == x509.Expired:
			return fmt.Errorf("the certificate or its CA expired at %s: renew it with xpd certs", invalid.Cert.NotAfter.Format(time.RFC3339))
		}
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("the certificate is not from the CA in %s: copy all files of the node's TLS directory together: %w", CAFile, err)
	}
	return err
}
