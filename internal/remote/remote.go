// Package remote holds what sinks and feeds on other hosts have in common: options, TLS, buckets, and
// the words for a connection that fails.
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

// Options reads what follows the ? of an address. No error repeats it, as it may hold a key by mistake.
func Options(query string, known ...string) (url.Values, error) {
	values, err := url.ParseQuery(query)
	ok := err == nil
	for name, all := range values {
		ok = ok && slices.Contains(known, name) && len(all) == 1
	}
	if !ok {
		return nil, fmt.Errorf("after the ? want only %s=…, each once", strings.Join(known, "=…&"))
	}
	return values, nil
}

// TLS believes the certificates in ca or, if that is empty, the host's.
func TLS(ca string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca == "" {
		return c, nil
	}
	if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("ca: want certificates in PEM, which begin with -----BEGIN CERTIFICATE-----")
	}
	return c, nil
}

// Transport is TLS for HTTP, with connections of its own.
func Transport(ca string) (*http.Transport, error) {
	c, err := TLS(ca)
	if err != nil {
		return nil, err
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig = c
	return t, nil
}

// Advise adds what to do to an error of a connection, where that is known.
func Advise(err error) error {
	var do string
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		do = "give it the certificate of who signed it, as its ca (of a sink: --sink-ca FILE)"
	case errors.As(err, new(x509.HostnameError)):
		do = "call the server by a name that its certificate has"
	case errors.As(err, new(*net.DNSError)):
		do = "every host of the cluster must know that name"
	case errors.Is(err, syscall.ECONNREFUSED):
		do = "start the server, or correct host and port"
	default:
		return err
	}
	return fmt.Errorf("%w: %s", err, do)
}
