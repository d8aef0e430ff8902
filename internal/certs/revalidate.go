package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// trackedConn is a connection that stays open only while its peer's certificate is valid.
type trackedConn struct {
	conn    net.Conn
	peer    []*x509.Certificate // the leaf first
	allowed func(pgcluster.NodeID) bool

	verifiedWith *files    // the files against which peer was last verified
	until        time.Time // when that verification expires
}

// TrackConn registers conn for periodic revalidation. Run closes conn when the peer's certificates expire, when their CA is
// no longer trusted, or when allowed rejects their node. Call release when conn is closed.
func (s *Store) TrackConn(conn net.Conn, peer []*x509.Certificate, allowed func(pgcluster.NodeID) bool) (release func()) {
	tracked := &trackedConn{conn: conn, peer: peer, allowed: allowed}
	s.connsMu.Lock()
	defer s.connsMu.Unlock()
	s.conns[tracked] = struct{}{}
	return func() {
		s.connsMu.Lock()
		defer s.connsMu.Unlock()
		delete(s.conns, tracked)
	}
}

// closeInvalidConns closes the tracked connections that would now be rejected. The expensive chain verification runs
// only once for each version of the files.
func (s *Store) closeInvalidConns() {
	f, now := s.current.Load(), time.Now()
	s.connsMu.Lock()
	defer s.connsMu.Unlock()
	for tracked := range s.conns {
		if err := tracked.revalidate(f, now); err != nil {
			delete(s.conns, tracked)
			_ = tracked.conn.Close() // the connection's server notices the close
			s.logger.Info("closed a connection whose peer certificate is no longer accepted", "from", tracked.conn.RemoteAddr().String(), "error", err)
		}
	}
}

// revalidate returns an error if the peer would now be rejected. It caches a successful chain verification in tracked.
func (tracked *trackedConn) revalidate(f *files, now time.Time) error {
	if len(tracked.peer) == 0 {
		return errors.New("the peer presented no certificate")
	}
	if tracked.verifiedWith != f || now.After(tracked.until) {
		until, err := verifyChain(tracked.peer, f.roots, now, x509.ExtKeyUsageClientAuth)
		if err != nil {
			return err
		}
		tracked.verifiedWith, tracked.until = f, until
	}
	if id, ok := nodeOf(tracked.peer[0]); ok && !tracked.allowed(id) {
		return fmt.Errorf("node %s is no longer a member of the cluster", id)
	}
	return nil
}

// verifyChain verifies a leaf certificate that is followed by its intermediates, and returns the earliest expiry in the
// chain.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, now time.Time, usage x509.ExtKeyUsage) (expiry time.Time, err error) {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	chains, err := chain[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return expiry, err
	}
	for _, c := range chains[0] {
		if expiry.IsZero() || c.NotAfter.Before(expiry) {
			expiry = c.NotAfter
		}
	}
	return expiry, nil
}
