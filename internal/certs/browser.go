package certs

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// BrowserCAFile is the CA certificate for users to import into browsers. It has the CA's name and key, plus name
// constraints that permit only the nodes' hosts. A stolen CA key therefore cannot impersonate other sites to those
// users.
//
// CAFile cannot have name constraints: Go rejects a node's URN under a constrained CA, and a new node address would
// require a new CA on all hosts.
const BrowserCAFile = "browser-ca.crt"

// WriteLoopbackBrowserCA writes BrowserCAFile into dir, for a cluster whose nodes listen on localhost.
func (c *CA) WriteLoopbackBrowserCA(dir string) error {
	_, err := Spec{Dir: dir}.updateBrowserCA(c, nil)
	return err
}

// updateBrowserCA updates BrowserCAFile. It returns the file's path if the file has changed, and otherwise "".
func (o Spec) updateBrowserCA(ca *CA, nodes []NodeResult) (string, error) {
	path, want := o.path(BrowserCAFile), ca.constrainedTemplate(nodes)
	text, _ := os.ReadFile(path) // an unreadable file is recreated
	if old, err := parseCerts(text); err == nil && sameKey(old[0].PublicKey, ca.key.Public()) && formatConstraints(old[0]) == formatConstraints(want) {
		return "", nil
	}
	der, err := x509.CreateCertificate(rand.Reader, want, want, ca.key.Public(), ca.key)
	if err != nil {
		return "", fmt.Errorf("create %s: %w", path, err)
	}
	_, err = replaceIfChanged(path, encodePEM(pemCert, der), 0o644)
	return path, err
}

func formatConstraints(c *x509.Certificate) string {
	return fmt.Sprint(c.PermittedDNSDomains, c.PermittedIPRanges)
}

// constrainedTemplate returns a template for the CA's certificate whose name constraints permit only the nodes' hosts
// and localhost.
func (c *CA) constrainedTemplate(nodes []NodeResult) *x509.Certificate {
	hosts := []string{"localhost", "127.0.0.1"} // an empty list of names or of addresses would permit all of them
	for _, n := range nodes {
		hosts = append(hosts, n.Hosts...)
	}
	slices.Sort(hosts)
	t := &x509.Certificate{
		RawSubject: c.cert.RawSubject, SubjectKeyId: c.cert.SubjectKeyId, NotBefore: c.cert.NotBefore, NotAfter: c.cert.NotAfter,
		KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true, PermittedDNSDomainsCritical: true,
	}
	for _, host := range slices.Compact(hosts) {
		if ip, err := netip.ParseAddr(host); err == nil {
			t.PermittedIPRanges = append(t.PermittedIPRanges, &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())})
		} else {
			t.PermittedDNSDomains = append(t.PermittedDNSDomains, strings.TrimSuffix(strings.TrimPrefix(host, "*."), "."))
		}
	}
	return t
}
