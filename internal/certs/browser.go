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

// BrowserCAFile is the CA as people import it: the same name and key, with name constraints that
// permit the nodes' hosts only. A stolen key then cannot pose as other sites to them.
//
// CAFile cannot have constraints: Go refuses a node's URN below any, and a node at a new address
// would need a new CA on all hosts.
const BrowserCAFile = "browser-ca.crt"

// browserCA brings BrowserCAFile up to date, and returns its path if that changed it.
func (o Order) browserCA(ca *CA, nodes []NodeResult) (string, error) {
	path, want := o.path(BrowserCAFile), ca.constrained(nodes)
	text, _ := os.ReadFile(path) // what cannot be read is made again
	if old, err := parseCerts(text); err == nil && sameKey(old[0].PublicKey, ca.key.Public()) && permitted(old[0]) == permitted(want) {
		return "", nil
	}
	der, err := x509.CreateCertificate(rand.Reader, want, want, ca.key.Public(), ca.key)
	if err != nil {
		return "", fmt.Errorf("make %s: %w", path, err)
	}
	_, err = replace(path, encode(pemCert, der), 0o644)
	return path, err
}

func permitted(c *x509.Certificate) string {
	return fmt.Sprint(c.PermittedDNSDomains, c.PermittedIPRanges)
}

func (c *CA) constrained(nodes []NodeResult) *x509.Certificate {
	hosts := []string{"localhost", "127.0.0.1"} // without any name, or any address, all would be permitted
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
