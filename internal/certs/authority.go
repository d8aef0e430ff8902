package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/pgcluster"
)

// oldCAKeyFile holds the key of the previous CA during a rotation.
const oldCAKeyFile = "ca-old.key"

func (o Order) path(name string) string { return filepath.Join(o.Dir, name) }

// prepareCA loads, creates or rotates the CA, and returns the trust bundle and the issuing CA. The CA is nil if its key
// is absent, because existing certificates can be checked without the key.
func (o Order) prepareCA(known map[pgcluster.NodeID]*x509.Certificate, r *Result) ([]byte, *CA, error) {
	bundle, certErr := os.ReadFile(o.path(CAFile))
	key, keyErr := os.ReadFile(o.path(CAKeyFile))
	if err := errors.Join(ignoreAbsent(certErr), ignoreAbsent(keyErr)); err != nil {
		return nil, nil, err
	}
	r.CA = DidKeep
	switch {
	case certErr != nil && keyErr != nil:
		if o.RotateCA || o.DropOldCA {
			return nil, nil, fmt.Errorf("%s has no CA to replace: run it without this flag", o.Dir)
		}
		r.CA = DidMake
		return o.createFirstCA()
	case certErr != nil:
		return nil, nil, fmt.Errorf("%s is there, but %s is missing: bring it back, any node's TLS folder has a copy",
			o.path(CAKeyFile), o.path(CAFile))
	case keyErr != nil:
		if o.RotateCA || o.DropOldCA {
			return nil, nil, fmt.Errorf("%s is not here: bring it back from where it is kept", o.path(CAKeyFile))
		}
		return bundle, nil, nil
	}
	ca, err := ParseCA(bundle, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", o.Dir, err)
	}
	switch {
	case o.RotateCA:
		r.CA = DidRotate
		return o.rotateCA(bundle, key)
	case o.DropOldCA:
		r.CA = DidDrop
		return o.dropOldCAs(ca, bundle, known)
	}
	return bundle, ca, nil
}

func (o Order) createFirstCA() ([]byte, *CA, error) {
	if len(o.Nodes) == 0 {
		return nil, nil, errors.New("no certificates are here yet: name the nodes with --cluster")
	}
	cert, key, err := NewCA(o.Cluster, o.CALife)
	if err != nil {
		return nil, nil, err
	}
	// Write the key first. A certificate without its key would be trusted but could issue nothing.
	if err := createExclusive(o.path(CAKeyFile), key, 0o600); err != nil {
		return nil, nil, err
	}
	if err := createExclusive(o.path(CAFile), cert, 0o644); err != nil {
		return nil, nil, err
	}
	ca, err := ParseCA(cert, key)
	return cert, ca, err
}

// rotateCA creates a new issuing CA, and a bundle that trusts both the new and the old CA.
func (o Order) rotateCA(bundle, key []byte) ([]byte, *CA, error) {
	all, err := parseCerts(bundle)
	if err != nil {
		return nil, nil, err
	}
	if len(all) > 1 {
		return nil, nil, fmt.Errorf("%s trusts %d CAs already: end that change with --drop-old-ca first", o.path(CAFile), len(all))
	}
	cert, newKey, err := NewCA(o.Cluster, o.CALife)
	if err != nil {
		return nil, nil, err
	}
	both := slices.Concat(cert, bundle)
	// With this order of writes, an interrupted rotation leaves a CA that can issue certificates, and the operation can
	// be repeated.
	if err := atomicfile.Replace(o.path(oldCAKeyFile), key, 0o600); err != nil {
		return nil, nil, err
	}
	if _, err := replaceIfChanged(o.path(CAFile), both, 0o644); err != nil {
		return nil, nil, err
	}
	if _, err := replaceIfChanged(o.path(CAKeyFile), newKey, 0o600); err != nil {
		return nil, nil, err
	}
	ca, err := ParseCA(both, newKey)
	return both, ca, err
}

// dropOldCAs removes all CAs except the issuing CA from the bundle. It fails while a node in the directory has a
// certificate from another CA, because the other nodes would reject that node.
func (o Order) dropOldCAs(ca *CA, bundle []byte, known map[pgcluster.NodeID]*x509.Certificate) ([]byte, *CA, error) {
	var old []string
	for id, cert := range known {
		if cert == nil || cert.CheckSignatureFrom(ca.cert) != nil {
			old = append(old, string(id))
		}
	}
	if len(old) > 0 {
		slices.Sort(old)
		return nil, nil, fmt.Errorf("%s still have certificates of the old CA: xpd certs --renew first, copy them, and see that every xpd took them",
			strings.Join(old, ", "))
	}
	alone := encodePEM(pemCert, ca.cert.Raw)
	if bytes.Equal(alone, bundle) {
		return nil, nil, fmt.Errorf("%s trusts one CA only: there is none to drop", o.path(CAFile))
	}
	if _, err := replaceIfChanged(o.path(CAFile), alone, 0o644); err != nil {
		return nil, nil, err
	}
	if err := os.Remove(o.path(oldCAKeyFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	return alone, ca, nil
}
