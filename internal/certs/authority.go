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

func (o Spec) path(name string) string { return filepath.Join(o.Dir, name) }

// prepareCA loads, creates or rotates the CA, records the action in r, and returns the trust bundle and the issuing CA.
// The CA is nil if its key is absent, because existing certificates can be checked without the key. The map known has
// the current certificate of each node in the directory.
func (o Spec) prepareCA(known map[pgcluster.NodeID]*x509.Certificate, r *Result) ([]byte, *CA, error) {
	bundle, certErr := os.ReadFile(o.path(CAFile))
	key, keyErr := os.ReadFile(o.path(CAKeyFile))
	if err := errors.Join(ignoreAbsent(certErr), ignoreAbsent(keyErr)); err != nil {
		return nil, nil, err
	}
	r.CA = ActionUnchanged
	switch {
	case certErr != nil && keyErr != nil:
		if o.RotateCA || o.DropOldCA {
			return nil, nil, fmt.Errorf("%s has no CA to replace: run xpd certs without --rotate-ca and --drop-old-ca", o.Dir)
		}
		r.CA = ActionCreated
		return o.createFirstCA()
	case certErr != nil:
		return nil, nil, fmt.Errorf("%s exists, but %s is missing: copy the missing file from any node's TLS directory",
			o.path(CAKeyFile), o.path(CAFile))
	case keyErr != nil:
		if o.RotateCA || o.DropOldCA {
			return nil, nil, fmt.Errorf("the CA key %s is missing: restore the key from its storage location", o.path(CAKeyFile))
		}
		return bundle, nil, nil
	}
	ca, err := ParseCA(bundle, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", o.Dir, err)
	}
	switch {
	case o.RotateCA:
		r.CA = ActionRotated
		return o.rotateCA(bundle, key)
	case o.DropOldCA:
		r.CA = ActionOldCADropped
		return o.dropOldCAs(ca, bundle, known)
	}
	return bundle, ca, nil
}

func (o Spec) createFirstCA() ([]byte, *CA, error) {
	if len(o.Nodes) == 0 {
		return nil, nil, errors.New("the directory has no certificates yet: specify the nodes with --cluster")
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

// rotateCA creates a new issuing CA, and a bundle that trusts both the new and the old CA. It writes both to the directory,
// and saves key, the old CA's key, in oldCAKeyFile.
func (o Spec) rotateCA(bundle, key []byte) ([]byte, *CA, error) {
	cas, err := parseCerts(bundle)
	if err != nil {
		return nil, nil, err
	}
	if len(cas) > 1 {
		return nil, nil, fmt.Errorf("%s already trusts %d CAs: finish the current CA rotation with --drop-old-ca first", o.path(CAFile), len(cas))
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

// dropOldCAs removes all CAs except the issuing CA from the bundle, and deletes the old CA's key. It fails while a node in the
// directory has a certificate from another CA, because the other nodes would reject that node.
func (o Spec) dropOldCAs(ca *CA, bundle []byte, known map[pgcluster.NodeID]*x509.Certificate) ([]byte, *CA, error) {
	var old []string
	for id, cert := range known {
		if cert == nil || cert.CheckSignatureFrom(ca.cert) != nil {
			old = append(old, string(id))
		}
	}
	if len(old) > 0 {
		slices.Sort(old)
		return nil, nil, fmt.Errorf("%s still have certificates from the old CA: first run xpd certs --renew, copy the new certificates to the nodes, "+
			"and check that every node has loaded them", strings.Join(old, ", "))
	}
	newBundle := encodePEM(pemCert, ca.cert.Raw)
	if bytes.Equal(newBundle, bundle) {
		return nil, nil, fmt.Errorf("%s trusts only one CA, so there is no old CA to drop", o.path(CAFile))
	}
	if _, err := replaceIfChanged(o.path(CAFile), newBundle, 0o644); err != nil {
		return nil, nil, err
	}
	if err := os.Remove(o.path(oldCAKeyFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	return newBundle, ca, nil
}
