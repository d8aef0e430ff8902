// Package certs manages a cluster's private CA and node certificates, and provides TLS configurations that reload when
// the files change.
//
// A node's TLS directory has three files. ca.crt has the CA certificate, or two certificates during a rotation.
// node.crt has the node's certificate and any intermediates, and node.key has its key. A node certificate identifies
// the node with the URI urn:xpd:node:ID, lists the node's host names and addresses, and is valid for both server and
// client authentication. A certificate from the CA without that URI passes verification, but gives no access to
// anything that is reserved for nodes.
//
// There are no revocation lists. If a node's key is compromised, rotate the CA; see docs/operations/tls.md.
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// File names in a node's TLS directory. CAKeyFile is the exception: it must not be copied to nodes.
const (
	CAFile    = "ca.crt"
	CertFile  = "node.crt"
	KeyFile   = "node.key"
	CAKeyFile = "ca.key"
)

// nodeURN is the prefix of the URI in a node certificate.
const nodeURN = "urn:xpd:node:"

// clockSkew is how far certificates are backdated, for hosts whose clocks are behind the CA's clock.
const clockSkew = 10 * time.Minute

const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY"
)

// CA issues the certificates of one cluster's nodes.
type CA struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// NewCA creates a self-signed CA with a new key. The cluster name is used only for display.
func NewCA(cluster string, lifetime time.Duration) (certPEM, keyPEM []byte, err error) {
	if lifetime <= 0 {
		return nil, nil, fmt.Errorf("create CA: the lifetime must be positive, but is %v", lifetime)
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, nil, fmt.Errorf("create CA: %w", err)
	}
	// A random suffix gives each CA of a cluster a unique name, because some verifiers select the CA by name alone.
	var suffix [4]byte
	_, _ = rand.Read(suffix[:]) // never fails
	now := time.Now()
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: fmt.Sprintf("%s CA %s", cluster, hex.EncodeToString(suffix[:])), Organization: []string{"xpd"}},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(lifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("create CA: %w", err)
	}
	return encodePEM(pemCert, der), keyPEM, nil
}

// ParseCA parses a CA. If certPEM has several certificates, the one that matches the key becomes the issuer.
func ParseCA(certPEM, keyPEM []byte) (*CA, error) {
	certs, err := parseCerts(certPEM)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", CAFile, err)
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", CAKeyFile, err)
	}
	for _, c := range certs {
		if sameKey(c.PublicKey, key.Public()) {
			return &CA{cert: c, key: key}, nil
		}
	}
	return nil, fmt.Errorf("%s does not match any certificate in %s: restore the key and the certificate of the same CA", CAKeyFile, CAFile)
}

// Request describes the certificate to issue for a node.
type Request struct {
	Node  pgcluster.NodeID
	Hosts []string      // the node's host names and IP addresses
	Life  time.Duration // the validity period
}

// Issue creates a key and a certificate for a node. The certificate expires no later than the CA.
func (c *CA) Issue(r Request) (certPEM, keyPEM []byte, err error) {
	if _, err := pgcluster.ParseNodeID(string(r.Node)); err != nil {
		return nil, nil, fmt.Errorf("issue certificate: %w", err)
	}
	if r.Life <= 0 || len(r.Hosts) == 0 {
		return nil, nil, fmt.Errorf("issue certificate for %s: expected a positive lifetime and at least one host, got %v and %q", r.Node, r.Life, r.Hosts)
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: string(r.Node), Organization: []string{"xpd"}},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(r.Life),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
		URIs:                  []*url.URL{{Scheme: "urn", Opaque: strings.TrimPrefix(nodeURN, "urn:") + string(r.Node)}},
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	certPEM, keyPEM, err = c.sign(template)
	if err != nil {
		return nil, nil, fmt.Errorf("issue certificate for %s: %w", r.Node, err)
	}
	return certPEM, keyPEM, nil
}

// sign creates a key and a certificate for that key. It caps the certificate's expiry at the CA's expiry, after which
// verification would fail anyway.
func (c *CA) sign(template *x509.Certificate) (certPEM, keyPEM []byte, err error) {
	if template.NotAfter.After(c.cert.NotAfter) {
		template.NotAfter = c.cert.NotAfter
	}
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, c.cert, key.Public(), c.key)
	if err != nil {
		return nil, nil, err
	}
	return encodePEM(pemCert, der), keyPEM, nil
}

func newKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	return key, encodePEM(pemKey, der), nil
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// parseCerts parses the certificates in a PEM file. It fails if there are none.
func parseCerts(text []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != pemCert {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("read certificate: %w", err)
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("no certificate found: the file must be in PEM format")
	}
	return certs, nil
}

func parseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != pemKey {
		return nil, errors.New("no private key found: the file must contain a PKCS #8 key in PEM format, without a password")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read private key: %w", err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot sign", key)
	}
	return signer, nil
}

func sameKey(a, b crypto.PublicKey) bool {
	k, ok := a.(interface{ Equal(x crypto.PublicKey) bool })
	return ok && k.Equal(b)
}

// nodeOf returns the node ID in a certificate, without verifying the certificate.
func nodeOf(c *x509.Certificate) (pgcluster.NodeID, bool) {
	var found pgcluster.NodeID
	for _, u := range c.URIs {
		name, ok := strings.CutPrefix(u.String(), nodeURN)
		if !ok {
			continue
		}
		id, err := pgcluster.ParseNodeID(name)
		if err != nil || found != "" { // a certificate must name exactly one node
			return "", false
		}
		found = id
	}
	return found, found != ""
}
