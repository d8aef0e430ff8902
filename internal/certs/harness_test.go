package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// authority is a CA under test.
type authority struct {
	*CA

	t   *testing.T
	pem []byte
}

func newAuthority(t *testing.T) authority {
	t.Helper()
	cert, key, err := NewCA("test", 10*day)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := ParseCA(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return authority{CA: ca, t: t, pem: cert}
}

// keyPair is a certificate and its private key, in PEM format.
type keyPair struct{ cert, key []byte }

func (a authority) issueForNode(id pgcluster.NodeID, hosts ...string) keyPair {
	a.t.Helper()
	cert, key, err := a.Issue(Request{Node: id, Hosts: append(hosts, "127.0.0.1"), Life: 5 * day})
	if err != nil {
		a.t.Fatal(err)
	}
	return keyPair{cert, key}
}

// issueModified issues a certificate for n1 with a modification that Issue would never make.
func (a authority) issueModified(change func(*x509.Certificate)) keyPair {
	a.t.Helper()
	c, err := x509.ParseCertificate(a.issueForNode("n1", "n1.test").parse(a.t).Certificate[0])
	if err != nil {
		a.t.Fatal(err)
	}
	change(c)
	cert, key, err := a.sign(c)
	if err != nil {
		a.t.Fatal(err)
	}
	return keyPair{cert, key}
}

func withoutURN(c *x509.Certificate) { c.URIs = nil }
func serverOnly(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }
func expired(c *x509.Certificate) {
	c.NotBefore, c.NotAfter = time.Now().Add(-2*day), time.Now().Add(-day)
}
func notYetValid(c *x509.Certificate)    { c.NotBefore = time.Now().Add(day) }
func withTwoNodeIDs(c *x509.Certificate) { c.URIs = append(c.URIs, c.URIs[0]) }
func withInvalidNodeID(c *x509.Certificate) {
	u := *c.URIs[0]
	u.Opaque = "xpd:node:N 1"
	c.URIs[0] = &u
}
func withoutHosts(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }

func (i keyPair) parse(t *testing.T) tls.Certificate {
	t.Helper()
	p, err := tls.X509KeyPair(i.cert, i.key)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// writeTLSDir writes a node's TLS files into a new directory and returns its path.
func writeTLSDir(t *testing.T, ca []byte, i keyPair) string {
	t.Helper()
	dir := t.TempDir()
	chmod(t, dir, 0o700) // independent of the umask
	writeTestFile(t, dir, CAFile, ca)
	writeTestFile(t, dir, CertFile, i.cert)
	writeTestFile(t, dir, KeyFile, i.key)
	return dir
}

func writeTestFile(t *testing.T, dir, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func openStore(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir, slog.New(slog.NewTextHandler(t.Output(), nil)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (a authority) newStore(id pgcluster.NodeID, hosts ...string) *Store {
	a.t.Helper()
	return openStore(a.t, writeTLSDir(a.t, a.pem, a.issueForNode(id, hosts...)))
}

// handshakeResult holds the result of a connection at both ends.
type handshakeResult struct {
	peer           tls.ConnectionState // the server's view of the connection
	server, client error
}

// connect opens a TLS connection over loopback TCP with the given server name, and sends one byte in each direction.
func connect(t *testing.T, server, client *tls.Config, name string) handshakeResult {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var o handshakeResult
	served := make(chan struct{})
	go func() {
		defer close(served)
		raw, err := ln.Accept()
		if err != nil {
			o.server = err
			return
		}
		conn := tls.Server(raw, server)
		defer conn.Close()
		if o.server = conn.Handshake(); o.server == nil {
			o.peer = conn.ConnectionState()
			_, o.server = io.CopyN(conn, conn, 1)
		}
	}()
	raw, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	client = client.Clone()
	client.ServerName = name
	conn := tls.Client(raw, client)
	_, err = conn.Write([]byte{1})
	if err == nil {
		// With TLS 1.3, a client learns of a rejection only at its first read.
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	o.client = errors.Join(err, raw.Close())
	<-served
	return o
}
