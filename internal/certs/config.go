package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/xpd-platform/xpd/pgcluster"
)

// errNoNode rejects a certificate that is from the CA but does not identify a node.
var errNoNode = errors.New("the certificate is not a node certificate: it has no URI of the form " + nodeURN + "ID")

// NodeOf returns the node ID in the verified certificate of a connection's peer.
func NodeOf(cs *tls.ConnectionState) (pgcluster.NodeID, bool) {
	if cs == nil || len(cs.VerifiedChains) == 0 || len(cs.VerifiedChains[0]) == 0 {
		return "", false
	}
	return nodeOf(cs.VerifiedChains[0][0])
}

// expectedNodeKey is the context key for the ID of the node that a new connection must lead to.
type expectedNodeKey struct{}

// Expect returns a context whose new connections must lead to the node id. The dialer enforces this with
// [CheckExpected] before it sends any data.
func Expect(ctx context.Context, id pgcluster.NodeID) context.Context {
	return context.WithValue(ctx, expectedNodeKey{}, id)
}

// CheckExpected returns an error if the verified peer is not the node that ctx expects.
func CheckExpected(ctx context.Context, cs tls.ConnectionState) error {
	want, isExpected := ctx.Value(expectedNodeKey{}).(pgcluster.NodeID)
	if peer, _ := NodeOf(&cs); isExpected && peer != want {
		return fmt.Errorf("the server at the address of %s presented the certificate of %s", want, peer)
	}
	return nil
}

// ServerConfig returns the TLS configuration for HTTP servers. Client certificates are optional but verified, so a
// handler that requires one must call [NodeOf]. Every handshake uses the current files.
func (s *Store) ServerConfig() *tls.Config {
	return s.newServerConfig(tls.VerifyClientCertIfGiven, nil)
}

// NodeServerConfig returns the TLS configuration for listeners that only nodes use. It requires the certificate of a
// node that allowed accepts. Every handshake uses the current files.
func (s *Store) NodeServerConfig(allowed func(pgcluster.NodeID) bool) *tls.Config {
	return s.newServerConfig(tls.RequireAndVerifyClientCert, func(cs tls.ConnectionState) error {
		id, ok := NodeOf(&cs)
		switch {
		case !ok:
			return errNoNode
		case !allowed(id):
			return fmt.Errorf("node %s is not allowed to connect, because it is not a member of this cluster", id)
		}
		return nil
	})
}

func (s *Store) newServerConfig(auth tls.ClientAuthType, verify func(tls.ConnectionState) error) *tls.Config {
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		f := s.current.Load()
		return &tls.Config{
			MinVersion:   tls.VersionTLS13,
			Certificates: []tls.Certificate{f.pair},
			ClientAuth:   auth,
			ClientCAs:    f.roots,
			VerifyConnection: func(cs tls.ConnectionState) error {
				f.recordPeer(&cs)
				if verify == nil {
					return nil
				}
				return verify(cs)
			},
			NextProtos: []string{"http/1.1"}, // clients of other protocols do not use ALPN
			// A resumed session would keep using the certificates of its first handshake.
			SessionTicketsDisabled: true,
		}, nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: current}
}

// NodeClientConfig returns the TLS configuration for one connection to another node. It presents this node's
// certificate, and requires a node certificate that is valid for the dialed name or address.
//
// The configuration does not reload. Only the built-in verification of crypto/tls knows the dialed address, and that
// verification uses a fixed set of CAs. Call NodeClientConfig for each connection, or use [Store.DialTLS].
func (s *Store) NodeClientConfig() *tls.Config {
	f := s.current.Load()
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		RootCAs:      f.roots,
		Certificates: []tls.Certificate{f.pair},
		VerifyConnection: func(cs tls.ConnectionState) error {
			if _, ok := NodeOf(&cs); !ok {
				return errNoNode
			}
			f.recordPeer(&cs)
			return nil
		},
	}
}

// recordPeer sets sawPeer if the verified peer is another node. From then on, the Store rejects new files from an unrelated CA.
func (f *files) recordPeer(cs *tls.ConnectionState) {
	if id, ok := NodeOf(cs); ok && id != f.node {
		f.sawPeer.Store(true)
	}
}

// DialTLS connects to another node with a new NodeClientConfig. It is meant for [net/http.Transport.DialTLSContext].
func (s *Store) DialTLS(ctx context.Context, network, addr string) (net.Conn, error) {
	d := tls.Dialer{Config: s.NodeClientConfig()}
	return d.DialContext(ctx, network, addr)
}

// ClientConfig returns the TLS configuration for clients that are not nodes. It verifies the server against the current
// CAs, does not reload, and presents no certificate.
func (s *Store) ClientConfig() *tls.Config { return clientConfig(s.current.Load().roots) }

// LoadCA is like ClientConfig, but needs only a ca.crt file.
func LoadCA(file string) (*tls.Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("CA certificate: %w", err)
	}
	cas, err := parseCerts(text)
	if err != nil {
		return nil, fmt.Errorf("CA certificate %s: %w", file, err)
	}
	return clientConfig(newCertPool(cas)), nil
}

func clientConfig(roots *x509.CertPool) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots}
}

func newCertPool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certs {
		p.AddCert(c)
	}
	return p
}
