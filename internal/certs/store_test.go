package certs

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOpen(t *testing.T) {
	t.Parallel()
	ca, foreign := newAuthority(t), newAuthority(t)
	good := ca.issueForNode("n1", "n1.test")
	tests := []struct {
		name   string
		ca     []byte
		issued keyPair
		change func(t *testing.T, dir string)
		want   string
	}{
		{name: "good", ca: ca.pem, issued: good},
		{name: "two CAs", ca: append(append([]byte{}, foreign.pem...), ca.pem...), issued: good},
		{name: "expired", ca: ca.pem, issued: ca.issueModified(expired), want: "renew it with xpd certs"},
		{name: "not valid yet", ca: ca.pem, issued: ca.issueModified(notYetValid), want: "correct this host's clock"},
		{name: "of another CA", ca: foreign.pem, issued: good, want: "not from the CA in ca.crt"},
		{name: "no node's", ca: ca.pem, issued: ca.issueModified(withoutURN), want: "not a node certificate"},
		{name: "for servers only", ca: ca.pem, issued: ca.issueModified(serverOnly), want: "both server and client authentication"},
		{name: "key of another", ca: ca.pem, issued: keyPair{good.cert, ca.issueForNode("n1").key}, want: "does not match"},
		{name: "half a certificate", ca: ca.pem, issued: keyPair{good.cert[:100], good.key}, want: "failed to find any PEM data"},
		{name: "no CA in ca.crt", ca: []byte("-"), issued: good, want: "no certificate found"},
		{
			name: "no key", ca: ca.pem, issued: good, want: "node.key is missing: create the file with xpd certs",
			change: func(t *testing.T, dir string) {
				t.Helper()
				if err := os.Remove(filepath.Join(dir, KeyFile)); err != nil {
					t.Fatal(err)
				}
			},
		},
		{
			name: "a key that others read", ca: ca.pem, issued: good, want: "chmod 600",
			change: func(t *testing.T, dir string) { t.Helper(); chmod(t, filepath.Join(dir, KeyFile), 0o644) },
		},
		{
			name: "a CA that others write", ca: ca.pem, issued: good, want: "run chmod go-w ",
			change: func(t *testing.T, dir string) { t.Helper(); chmod(t, filepath.Join(dir, CAFile), 0o664) },
		},
		{
			name: "a certificate that others write", ca: ca.pem, issued: good, want: "node.crt (-rw-rw-rw-)",
			change: func(t *testing.T, dir string) { t.Helper(); chmod(t, filepath.Join(dir, CertFile), 0o666) },
		},
		{
			name: "a folder that others write", ca: ca.pem, issued: good, want: "run chmod go-w ",
			change: func(t *testing.T, dir string) { t.Helper(); chmod(t, dir, 0o770) },
		},
		{
			name: "a file that is no certificate's size", ca: ca.pem, issued: good, want: "exceeds the limit",
			change: func(t *testing.T, dir string) { t.Helper(); writeTestFile(t, dir, CAFile, make([]byte, maxFile+1)) },
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := writeTLSDir(t, tt.ca, tt.issued)
			if tt.change != nil {
				tt.change(t, dir)
			}
			s, err := Open(dir, slog.New(slog.DiscardHandler))
			checkError(t, "Open()", err, tt.want)
			if err == nil && s.Node() != "n1" {
				t.Errorf("Node() = %s, want n1", s.Node())
			}
		})
	}
}

func chmod(t *testing.T, path string, mode os.FileMode) {
	t.Helper()
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

// NotAfter returns the CA's expiry if the CA expires before the node's certificate.
func TestStore_NotAfter(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	cert, key, err := ca.Issue(Request{Node: "n1", Hosts: []string{"n1.test"}, Life: 20 * day})
	if err != nil {
		t.Fatal(err)
	}
	s := openStore(t, writeTLSDir(t, ca.pem, keyPair{cert, key}))
	if left := time.Until(s.NotAfter()); left > 10*day || left < 9*day {
		t.Errorf("%v left of a certificate of 20 days from a CA of 10", left)
	}
}

// TLS configurations that are already in use pick up reloaded files.
func TestStore_Reload(t *testing.T) { //nolint:tparallel // the steps build on each other
	t.Parallel()
	before, after := newAuthority(t), newAuthority(t)
	both := append(append([]byte{}, after.pem...), before.pem...)
	n1, n2 := before.newStore("n1"), before.newStore("n2")
	server := n1.NodeServerConfig(anyNode) // All steps share this configuration.
	checkHandshake := func(t *testing.T) {
		t.Helper()
		got := connect(t, server, n2.NodeClientConfig(), "127.0.0.1")
		checkError(t, "server", got.server, "")
		checkError(t, "client", got.client, "")
	}
	replace := func(t *testing.T, s *Store, ca []byte, i keyPair) {
		t.Helper()
		changed := s.Changed()
		writeTestFile(t, s.dir, CAFile, ca)
		writeTestFile(t, s.dir, CertFile, i.cert)
		writeTestFile(t, s.dir, KeyFile, i.key)
		if err := s.Reload(); err != nil {
			t.Fatal(err)
		}
		select {
		case <-changed:
		default:
			t.Error("Changed() did not signal the new files")
		}
	}
	checkHandshake(t)
	t.Run("half of the new files changes nothing", func(t *testing.T) { //nolint:paralleltest // a step
		changed := n1.Changed()
		renewed := before.issueForNode("n1")
		writeTestFile(t, n1.dir, CertFile, renewed.cert)
		checkError(t, "Reload()", n1.Reload(), "does not match")
		checkHandshake(t)
		writeTestFile(t, n1.dir, CertFile, renewed.cert[:len(renewed.cert)/2])
		checkError(t, "Reload()", n1.Reload(), "PEM")
		checkHandshake(t)
		select {
		case <-changed:
			t.Error("Changed() signaled rejected files")
		default:
		}
	})
	t.Run("a renewed certificate is shown", func(t *testing.T) { //nolint:paralleltest // a step
		renewed := before.issueModified(expired) // An expired certificate makes the replacement observable.
		n1.current.Store(&files{roots: n1.current.Load().roots, pair: renewed.parse(t), node: "n1"})
		checkError(t, "client", connect(t, server, n2.NodeClientConfig(), "127.0.0.1").client, "expired")
		replace(t, n1, before.pem, before.issueForNode("n1"))
		checkHandshake(t)
	})
	t.Run("another node's files are not taken", func(t *testing.T) { //nolint:paralleltest // a step
		other := before.issueForNode("n3")
		writeTestFile(t, n1.dir, CertFile, other.cert)
		writeTestFile(t, n1.dir, KeyFile, other.key)
		checkError(t, "Reload()", n1.Reload(), "copy the TLS directory of n1")
		checkHandshake(t)
	})
	t.Run("another CA's files are not taken", func(t *testing.T) { //nolint:paralleltest // a step
		other := after.issueForNode("n1")
		writeTestFile(t, n1.dir, CAFile, after.pem)
		writeTestFile(t, n1.dir, CertFile, other.cert)
		writeTestFile(t, n1.dir, KeyFile, other.key)
		checkError(t, "Reload()", n1.Reload(), "are not from the cluster's CA")
		checkHandshake(t)
		replace(t, n1, before.pem, before.issueForNode("n1"))
		checkHandshake(t)
	})
	// The nodes switch one at a time, and can connect to each other after every step.
	t.Run("the CA is replaced", func(t *testing.T) { //nolint:paralleltest // a step
		old1, old2 := before.issueForNode("n1"), before.issueForNode("n2")
		new1, new2 := after.issueForNode("n1"), after.issueForNode("n2")
		for _, step := range []func(){
			func() { replace(t, n1, both, old1) }, func() { replace(t, n2, both, old2) },
			func() { replace(t, n2, both, new2) }, func() { replace(t, n1, both, new1) },
			func() { replace(t, n1, after.pem, new1) }, func() { replace(t, n2, after.pem, new2) },
		} {
			step()
			checkHandshake(t)
		}
		got := connect(t, server, before.newStore("n2").NodeClientConfig(), "127.0.0.1")
		checkError(t, "the old CA's node", got.client, "unknown authority")
	})
}

// PEM returns the CA, and the node's certificate and key together in one bundle.
func TestStore_PEM(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	i := ca.issueForNode("n1")
	caPEM, node := openStore(t, writeTLSDir(t, ca.pem, i)).PEM()
	if string(caPEM) != string(ca.pem) {
		t.Error("PEM() returns another CA")
	}
	both := keyPair{node, node}.parse(t)
	if string(both.Certificate[0]) != string(i.parse(t).Certificate[0]) {
		t.Error("PEM() returns another certificate")
	}
}
