package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Spec specifies the desired state of a cluster's certificate directory, which holds the CA and one ready-to-copy TLS
// directory for each node.
type Spec struct {
	Dir      string
	Cluster  string    // the name for a new CA
	Nodes    []Request // existing nodes can be omitted; NodeLife overrides each Life
	CALife   time.Duration
	NodeLife time.Duration

	Renew     bool // renew every node certificate, even if it is far from expiry
	RotateCA  bool // start a CA rotation, during which both CAs are trusted
	DropOldCA bool // finish the rotation, after all nodes have certificates from the new CA
}

// Result describes the changes to a certificate directory. Its texts are for display.
type Result struct {
	CA       string       `json:"ca"`        // the action on the CA: "made", "kept", "rotated" or "old one dropped"
	CAs      int          `json:"cas"`       // the number of trusted CAs, which is 2 during a rotation
	NotAfter time.Time    `json:"not_after"` // the expiry of the issuing CA
	Nodes    []NodeResult `json:"nodes"`
	OldCA    []string     `json:"old_ca,omitempty"` // nodes whose certificate is not from the issuing CA

	BrowserCA string `json:"browser_ca,omitempty"` // the path of BrowserCAFile, if the file has changed
}

// NodeResult describes the changes to one node's directory.
type NodeResult struct {
	Node     pgcluster.NodeID `json:"node"`
	Dir      string           `json:"dir"`
	Action   string           `json:"did"`           // the action: "made", "renewed", "kept" or "ca.crt changed"
	Reason   string           `json:"why,omitempty"` // the reason for replacing an existing certificate
	Hosts    []string         `json:"hosts"`
	NotAfter time.Time        `json:"not_after"`
}

// Actions that a Result reports for the CA and for nodes.
const (
	ActionCreated       = "made"            // a new CA or node certificate was created
	ActionUnchanged     = "kept"            // nothing changed
	ActionRenewed       = "renewed"         // the node's certificate was renewed
	ActionBundleUpdated = "ca.crt changed"  // only the node's copy of the trust bundle changed
	ActionRotated       = "rotated"         // a new CA was created, and the old CA is still trusted
	ActionOldCADropped  = "old one dropped" // the old CA was removed from the trust bundle
)

// Make updates the certificate directory. It creates missing certificates, and renews node certificates with less than
// a third of their lifetime left. Make is idempotent and never overwrites an existing CA.
func Make(o Spec) (Result, error) {
	var r Result
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return r, err
	}
	known, err := o.loadNodeCerts()
	if err != nil {
		return r, err
	}
	bundle, ca, err := o.prepareCA(known, &r)
	if err != nil {
		return r, err
	}
	cas, err := parseCerts(bundle)
	if err != nil {
		return r, fmt.Errorf("%s: %w", filepath.Join(o.Dir, CAFile), err)
	}
	r.CAs, r.NotAfter = len(cas), cas[0].NotAfter
	if ca != nil {
		r.NotAfter = ca.cert.NotAfter
	}
	nodes, err := o.listRequests(known)
	if err != nil {
		return r, err
	}
	for _, n := range nodes {
		nodeResult, cert, err := o.updateNode(n, known[n.Node], bundle, cas, ca)
		if err != nil {
			return r, err
		}
		if ca != nil && cert.CheckSignatureFrom(ca.cert) != nil {
			r.OldCA = append(r.OldCA, string(n.Node))
		}
		r.Nodes = append(r.Nodes, nodeResult)
	}
	if ca != nil && len(r.OldCA) == 0 { // browsers need the old CA until all nodes are renewed
		r.BrowserCA, err = o.updateBrowserCA(ca, r.Nodes)
	}
	return r, err
}

// loadNodeCerts returns the certificates in the existing node directories. An unreadable certificate is nil.
func (o Spec) loadNodeCerts() (map[pgcluster.NodeID]*x509.Certificate, error) {
	found := map[pgcluster.NodeID]*x509.Certificate{}
	files, err := filepath.Glob(filepath.Join(o.Dir, "*", CertFile))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		dir := filepath.Dir(file)
		id, err := pgcluster.ParseNodeID(filepath.Base(dir))
		if err != nil {
			continue
		}
		found[id] = nil
		if pair, err := tls.LoadX509KeyPair(file, filepath.Join(dir, KeyFile)); err == nil {
			found[id] = pair.Leaf
		}
	}
	return found, nil
}

// listRequests returns the requested nodes, plus the existing nodes with the hosts of their current certificates.
func (o Spec) listRequests(known map[pgcluster.NodeID]*x509.Certificate) ([]Request, error) {
	requests := slices.Clone(o.Nodes)
	for _, id := range slices.Sorted(maps.Keys(known)) {
		cert := known[id]
		switch {
		case slices.ContainsFunc(requests, func(r Request) bool { return r.Node == id }):
		case cert == nil:
			return nil, fmt.Errorf("%s does not contain a key and a matching certificate: specify the node with --cluster %s=HOST to recreate both files, "+
				"or delete the directory", filepath.Join(o.Dir, string(id)), id)
		default:
			requests = append(requests, Request{Node: id, Hosts: hostsOf(cert)})
		}
	}
	slices.SortFunc(requests, func(a, b Request) int { return strings.Compare(string(a.Node), string(b.Node)) })
	return requests, nil
}

func hostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// updateNode updates one node's directory, and returns the result and the node's certificate. cert is the existing certificate
// or nil. bundle and cas are the trusted CAs in PEM and parsed form. ca is the issuing CA, or nil if its key is absent.
func (o Spec) updateNode(request Request, cert *x509.Certificate, bundle []byte, cas []*x509.Certificate, ca *CA) (NodeResult, *x509.Certificate, error) {
	dir := filepath.Join(o.Dir, string(request.Node))
	r := NodeResult{Node: request.Node, Dir: dir, Action: ActionUnchanged}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return r, nil, err
	}
	if r.Action, r.Reason = o.chooseAction(request, cert, cas); r.Action != ActionUnchanged {
		if ca == nil {
			return r, nil, fmt.Errorf("%s needs a certificate, but the CA key %s is missing: restore the key from its storage location",
				request.Node, filepath.Join(o.Dir, CAKeyFile))
		}
		if cert != nil { // a renewal keeps the existing hosts
			request.Hosts = append(slices.Clone(request.Hosts), hostsOf(cert)...)
		}
		var err error
		if cert, err = ca.issueInto(dir, request, o.NodeLife); err != nil {
			return r, nil, err
		}
	}
	changed, err := replaceIfChanged(filepath.Join(dir, CAFile), bundle, 0o644)
	if err != nil {
		return r, nil, err
	}
	if changed && r.Action == ActionUnchanged {
		r.Action = ActionBundleUpdated
	}
	r.Hosts, r.NotAfter = hostsOf(cert), cert.NotAfter
	return r, cert, nil
}

// chooseAction returns the action that a node's certificate needs, and the reason.
func (o Spec) chooseAction(request Request, cert *x509.Certificate, cas []*x509.Certificate) (action, reason string) {
	if cert == nil {
		return ActionCreated, ""
	}
	now := time.Now()
	have := hostsOf(cert)
	missing := slices.DeleteFunc(slices.Clone(request.Hosts), func(h string) bool { return slices.Contains(have, normalizeHost(h)) })
	id, ok := nodeOf(cert)
	lifetime, left := cert.NotAfter.Sub(cert.NotBefore), cert.NotAfter.Sub(now)
	switch {
	case !ok || id != request.Node:
		return ActionCreated, "the old certificate was not issued for " + string(request.Node)
	case !slices.ContainsFunc(cas, func(c *x509.Certificate) bool { return cert.CheckSignatureFrom(c) == nil }):
		return ActionCreated, "the old certificate was from a CA that is not in " + CAFile
	case len(missing) > 0:
		return ActionRenewed, "the old certificate did not cover " + strings.Join(missing, ", ")
	case o.Renew:
		return ActionRenewed, "requested with --renew"
	case left < lifetime/3:
		return ActionRenewed, fmt.Sprintf("the old certificate had %d of %d days left", max(0, left/day), lifetime/day)
	}
	return ActionUnchanged, ""
}

const day = 24 * time.Hour

// normalizeHost formats an IP address as hostsOf does, and returns a host name unchanged.
func normalizeHost(host string) string {
	if ip := net.ParseIP(host); ip != nil {
		return ip.String()
	}
	return host
}

// issueInto writes a new key and certificate into a node's directory.
func (c *CA) issueInto(dir string, request Request, lifetime time.Duration) (*x509.Certificate, error) {
	request.Life = lifetime
	var hosts []string
	for _, h := range request.Hosts {
		if h = normalizeHost(h); !slices.Contains(hosts, h) {
			hosts = append(hosts, h)
		}
	}
	request.Hosts = hosts
	cert, key, err := c.Issue(request)
	if err != nil {
		return nil, err
	}
	if _, err := replaceIfChanged(filepath.Join(dir, KeyFile), key, 0o600); err != nil {
		return nil, err
	}
	if _, err := replaceIfChanged(filepath.Join(dir, CertFile), cert, 0o644); err != nil {
		return nil, err
	}
	certs, err := parseCerts(cert)
	if err != nil {
		return nil, err
	}
	return certs[0], nil
}

// replaceIfChanged atomically writes a file unless it already has the content, and reports whether it wrote.
func replaceIfChanged(path string, content []byte, mode fs.FileMode) (bool, error) {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return false, nil
	}
	return true, atomicfile.Replace(path, content, mode)
}

// createExclusive writes a new file, and fails if the file exists.
func createExclusive(path string, content []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

func ignoreAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
