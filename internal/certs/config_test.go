package certs

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func anyNode(pgcluster.NodeID) bool { return true }

// checkError checks that err contains want, or that err is nil if want is empty.
func checkError(t *testing.T, who string, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("%s: %v, want no error", who, err)
	case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
		t.Errorf("%s: %v, want an error with %q", who, err, want)
	}
}

// A correctly configured server accepts or rejects each kind of client.
func TestHandshake_server(t *testing.T) {
	t.Parallel()
	ca, foreign := newAuthority(t), newAuthority(t)
	s := ca.newStore("n1", "n1.test")
	// clientWith returns a client configuration that presents the certificate, even if the certificate is invalid.
	clientWith := func(i keyPair) *tls.Config {
		c := s.ClientConfig()
		pair := i.parse(t)
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		return c
	}
	old := ca.newStore("n2").NodeClientConfig()
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	tests := []struct {
		name       string
		client     *tls.Config
		http, node string // the expected errors of the HTTP and Raft listeners
		id         pgcluster.NodeID
	}{
		{name: "another node", client: ca.newStore("n2").NodeClientConfig(), id: "n2"},
		{name: "no certificate", client: s.ClientConfig(), node: "didn't provide a certificate"},
		{name: "a node that is no member", client: ca.newStore("n9").NodeClientConfig(), id: "n9", node: "node n9 is not allowed to connect"},
		{name: "a certificate that names no node", client: clientWith(ca.issueModified(withoutURN)), node: "not a node certificate"},
		{name: "a certificate that names two nodes", client: clientWith(ca.issueModified(withTwoNodeIDs)), node: "not a node certificate"},
		{name: "a certificate for what is no name of a node", client: clientWith(ca.issueModified(withInvalidNodeID)), node: "not a node certificate"},
		{name: "a certificate for servers", client: clientWith(ca.issueModified(serverOnly)), http: "incompatible key usage", node: "incompatible key usage"},
		{name: "an expired certificate", client: clientWith(ca.issueModified(expired)), http: "expired", node: "expired"},
		{name: "a foreign CA", client: clientWith(foreign.issueForNode("n2")), http: "unknown authority", node: "unknown authority"},
		{name: "an old version of TLS", client: old, http: "unsupported versions", node: "unsupported versions"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := connect(t, s.ServerConfig(), tt.client, "n1.test")
			checkError(t, "HTTP", got.server, tt.http)
			if id, ok := NodeOf(&got.peer); id != tt.id || ok != (tt.id != "") {
				t.Errorf("NodeOf() = %q, %v, want %q", id, ok, tt.id)
			}
			allowed := func(id pgcluster.NodeID) bool { return id != "n9" }
			got = connect(t, s.NodeServerConfig(allowed), tt.client, "n1.test")
			checkError(t, "Raft", got.server, tt.node)
			if tt.node != "" && got.client == nil {
				t.Error("a refused client could read")
			}
		})
	}
}

// Correctly configured clients accept or reject each kind of server.
func TestHandshake_client(t *testing.T) {
	t.Parallel()
	ca, foreign := newAuthority(t), newAuthority(t)
	n2 := ca.newStore("n2")
	file := filepath.Join(n2.dir, CAFile)
	user, err := LoadCA(file)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name       string
		server     keyPair
		host       string
		node, user string // the expected errors of a node and of a user's client
	}{
		{name: "by name", server: ca.issueForNode("n1", "n1.test"), host: "n1.test"},
		{name: "by address", server: ca.issueForNode("n1", "n1.test"), host: "127.0.0.1"},
		{name: "by a wrong name", server: ca.issueForNode("n1", "n1.test"), host: "n3.test", node: "not n3.test", user: "not n3.test"},
		{name: "by a wrong address", server: ca.issueForNode("n1", "n1.test"), host: "127.0.0.3", node: "not 127.0.0.3", user: "not 127.0.0.3"},
		{name: "no names", server: ca.issueModified(withoutHosts), host: "n1.test", node: "not valid for any names", user: "not valid for any names"},
		{name: "no node", server: ca.issueModified(withoutURN), host: "n1.test", node: "not a node certificate"},
		{name: "expired", server: ca.issueModified(expired), host: "n1.test", node: "expired", user: "expired"},
		{name: "a foreign CA", server: foreign.issueForNode("n1", "n1.test"), host: "n1.test", node: "unknown authority", user: "unknown authority"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			server := &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{tt.server.parse(t)}}
			checkError(t, "a node", connect(t, server, n2.NodeClientConfig(), tt.host).client, tt.node)
			checkError(t, "a person", connect(t, server, n2.ClientConfig(), tt.host).client, tt.user)
			checkError(t, "a person with ca.crt", connect(t, server, user, tt.host).client, tt.user)
		})
	}
}

// DialTLS verifies the server's certificate against the host in the dialed address.
func TestStore_DialTLS(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	n1, n2 := ca.newStore("n1"), ca.newStore("n2")
	ln, err := tls.Listen("tcp", "127.0.0.1:0", n1.NodeServerConfig(anyNode))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte{1})
			_ = conn.Close()
		}
	}()
	conn, err := n2.DialTLS(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Error(err)
	}
	_ = conn.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	_, err = n2.DialTLS(t.Context(), "tcp", net.JoinHostPort("localhost", port))
	checkError(t, "by another name", err, "wanted to match localhost")
}

func TestLoadCA(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeTestFile(t, dir, "junk", []byte("junk"))
	for name, want := range map[string]string{"absent": "no such file", "junk": "no certificate found"} {
		_, err := LoadCA(filepath.Join(dir, name))
		checkError(t, name, err, want)
	}
}
