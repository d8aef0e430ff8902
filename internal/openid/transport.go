package openid

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"time"
)

// Limits of each request to the provider.
const (
	requestTimeout   = 8 * time.Second
	maxResponseBytes = 1 << 20
)

// newHTTPClient returns a client that trusts the system's CAs and the CAs in caFile, which may be empty.
func newHTTPClient(caFile string) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		if err != nil {
			return nil, err
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no certificate in PEM format", caFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return &http.Client{Transport: guardedTransport{transport}, Timeout: requestTimeout}, nil
}

// guardedTransport refuses unencrypted requests, including redirects, and limits the size of responses.
type guardedTransport struct{ next http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t guardedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !isSecureURL(r.URL.String()) {
		return nil, fmt.Errorf("the identity provider's address %s does not use https", r.URL.Redacted())
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	return resp, nil
}
