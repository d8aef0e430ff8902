package certs

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// The store closes a tracked connection when the peer's certificate expires, the peer is removed, or the peer's CA is
// no longer trusted.
func TestStore_Hold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca, err := newLongLivedCA(t)
		if err != nil {
			t.Fatal(err)
		}
		next, err := newLongLivedCA(t)
		if err != nil {
			t.Fatal(err)
		}
		dir := writeTLSDir(t, ca.pem, ca.issueWithLifetime(2*warnBefore))
		s, err := Open(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()

		var removed atomic.Pointer[pgcluster.NodeID]
		allowed := func(id pgcluster.NodeID) bool { gone := removed.Load(); return gone == nil || *gone != id }
		trackConn := func(i keyPair) (closed func() bool) {
			inside, outside := net.Pipe()
			var over atomic.Bool
			release := s.TrackConn(inside, []*x509.Certificate{i.parse(t).Leaf}, allowed)
			go func() {
				_, err := outside.Read(make([]byte, 1))
				over.Store(err != nil)
				release()
			}()
			t.Cleanup(func() { _ = inside.Close() })
			return over.Load
		}
		checkClosed := func(what string, conns map[string]func() bool, want map[string]bool) {
			t.Helper()
			time.Sleep(2 * pollInterval) // The synctest clock advances immediately.
			synctest.Wait()
			for name, closed := range conns {
				if closed() != want[name] {
					t.Errorf("%s: the connection of %s is closed: %v, want %v", what, name, closed(), want[name])
				}
			}
		}
		conns := map[string]func() bool{
			"n1 for an hour": trackConn(ca.issueWithLifetime(time.Hour)), "n1": trackConn(ca.issueWithLifetime(warnBefore)),
			"n2": trackConn(ca.issueForNode("n2")), "a node of the next CA": trackConn(next.issueForNode("n3")),
		}
		checkClosed("at first", conns, map[string]bool{"a node of the next CA": true})
		time.Sleep(time.Hour)
		checkClosed("after an hour", conns, map[string]bool{"a node of the next CA": true, "n1 for an hour": true})
		n2 := pgcluster.NodeID("n2")
		removed.Store(&n2)
		checkClosed("n2 is removed", conns, map[string]bool{"a node of the next CA": true, "n1 for an hour": true, "n2": true})

		both := append(append([]byte{}, next.pem...), ca.pem...)
		writeTestFile(t, dir, CAFile, both)
		conns = map[string]func() bool{"the old": trackConn(ca.issueForNode("n1")), "the new": trackConn(next.issueForNode("n1"))}
		checkClosed("two CAs", conns, nil)
		i := next.issueWithLifetime(warnBefore)
		writeTestFile(t, dir, CertFile, i.cert)
		writeTestFile(t, dir, KeyFile, i.key)
		writeTestFile(t, dir, CAFile, next.pem)
		checkClosed("one CA", conns, map[string]bool{"the old": true})
		if len(s.conns) != 1 {
			t.Errorf("%d connections are tracked, want 1", len(s.conns))
		}
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
