// Package remote has the code that sinks and feeds share for connecting to other hosts: URL options, TLS, S3 buckets,
// and advice for connection errors.
package remote

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
)

// Options parses a URL query that may contain each known option once. Errors omit the query, which could contain a
// credential by mistake.
func Options(query string, known ...string) (url.Values, error) {
	values, err := url.ParseQuery(query)
	ok := err == nil
	for name, occurrences := range values {
		ok = ok && slices.Contains(known, name) && len(occurrences) == 1
	}
	if !ok {
		return nil, fmt.Errorf("the URL's query may contain only %s=…, and each option only once", strings.Join(known, "=…&"))
	}
	return values, nil
}

// TLS returns a client configuration that trusts the PEM certificates in ca, or the system's CAs if ca is empty.
func TLS(ca string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca == "" {
		return c, nil
	}
	if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("ca: expected certificates in PEM format, which begin with -----BEGIN CERTIFICATE-----")
	}
	return c, nil
}

// Transport returns a new HTTP transport with the configuration that TLS returns.
func Transport(ca string) (*http.Transport, error) {
	c, err := TLS(ca)
	if err != nil {
		return nil, err
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig = c
	return t, nil
}

// Advise appends advice to a connection error whose cause it recognizes.
func Advise(err error) error {
	var advice string
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		advice = "provide the certificate of the CA that signed the server's certificate in the option ca (for a sink: --sink-ca FILE)"
	case errors.As(err, new(x509.HostnameError)):
		advice = "use a host name that the server's certificate lists"
	case errors.As(err, new(*net.DNSError)):
		advice = "every host of the cluster must be able to resolve this name"
	case errors.Is(err, syscall.ECONNREFUSED):
		advice = "start the server, or correct the host and port"
	default:
		return err
	}
	return fmt.Errorf("%w: %s", err, advice)
}
