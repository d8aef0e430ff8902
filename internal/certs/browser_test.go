package certs

import (
	"bytes"
	"crypto/x509"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// The test verifies with OpenSSL, because Go rejects a node's URN under a constrained CA. See BrowserCAFile.
func TestMake_constrainsTheCAForBrowsers(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	o := Spec{Dir: t.TempDir(), Cluster: "test", CALife: 10 * day, NodeLife: day}
	verify := func(ca, file string) ([]byte, error) {
		return exec.CommandContext(t.Context(), "openssl", "verify", "-purpose", "sslserver", "-CAfile", o.path(ca), file).CombinedOutput()
	}
	makeFor := func(nodes ...Request) {
		t.Helper()
		o.Nodes = nodes
		r, err := Make(o)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range r.Nodes {
			if out, err := verify("browser-ca.crt", filepath.Join(n.Dir, CertFile)); err != nil {
				t.Fatalf("a browser refuses %s: %s", n.Node, out)
			}
		}
	}
	makeFor(Request{Node: "n1", Hosts: []string{"n1.shop.example"}})

	_, ca, err := o.prepareCA(nil, &Result{})
	if err != nil {
		t.Fatal(err)
	}
	for _, other := range []*x509.Certificate{
		{DNSNames: []string{"bank.example"}},
		{DNSNames: []string{"www.shop.example"}},
		{IPAddresses: []net.IP{net.ParseIP("192.0.2.1")}},
		{IPAddresses: []net.IP{net.ParseIP("2001:db8::1")}},
	} {
		other.NotBefore, other.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
		cert, _, err := ca.sign(other)
		if err == nil {
			err = os.WriteFile(o.path("other.crt"), cert, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		if out, _ := verify("browser-ca.crt", o.path("other.crt")); !bytes.Contains(out, []byte("permitted subtree violation")) {
			t.Errorf("a certificate for %v%v: %s", other.DNSNames, other.IPAddresses, out)
		}
	}

	makeFor(Request{Node: "n2", Hosts: []string{"10.9.0.2", "fd00::2", "*.elsewhere.example"}})
	if r, err := Make(o); err != nil || r.BrowserCA != "" {
		t.Errorf("a second run wrote %q, %v", r.BrowserCA, err)
	}
	o.RotateCA = true
	makeFor()
	o.RotateCA, o.Renew = false, true
	makeFor()
}
