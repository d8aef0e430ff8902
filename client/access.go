package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// Options configures a Client's connections, authentication, timeouts and caches. The zero value is valid.
type Options struct {
	// HTTP is the HTTP client to use, as in New. It cannot be combined with TLS, because its transport has its own TLS
	// configuration.
	HTTP *http.Client
	// TLS is the configuration for https URLs. If TLS is nil, the client trusts the host's root certificates.
	TLS *tls.Config
	// Token is the bearer token that authorizes requests. It is sent only over https or to a loopback address. A client
	// with a token follows no redirects: nodes never redirect, and the token must not reach another server.
	// [Client.SetToken] replaces the token.
	Token string
	// HedgeAfter is how long the client waits for a node before it sends the same request to a second node (a hedged
	// request). The first response wins. Zero means 100 ms, and a negative value disables hedging. Requests that create
	// or change experiments are never hedged.
	HedgeAfter time.Duration
	// GiveUp is the timeout of Treatments, Expose and Record, for applications that would rather use a default value
	// than wait. It also enables a circuit breaker: after a call gets no response from any node, further calls fail
	// immediately, except for one trial call every 500 ms, and for requests for only flags whose previous request did
	// not fail. If GiveUp is zero, calls wait until their context ends.
	GiveUp time.Duration
	// KeepTreatments is how long Treatments serves a unit's treatments from an in-memory cache. If no node responds,
	// cached treatments up to 10 minutes old are used. Zero disables the cache.
	KeepTreatments time.Duration
	// Strict makes Record return a *RejectedError if events were rejected, and makes Expose return a *RejectedError if an
	// experiment does not exist. Without Strict, these failures appear only in the returned results.
	Strict bool
	// Exposures is the size of the cache that deduplicates exposures. An exposure is cached for up to 10 minutes.
	// Exposing the same unit to the same run again then needs no request, under the condition that [Client.Expose] gives.
	// Zero means 50,000, and a negative value disables the cache.
	// If a unit is deleted, its next exposure counts only after the cache entry has expired.
	Exposures int
}

// NewTransport returns the transport that a Client uses by default. Call it to share a transport among several clients
// or to customize the transport. The transport keeps many connections open and uses one connection per request in
// flight, because on a shared connection one lost packet would delay all requests. If tlsConfig is nil, the transport
// trusts the host's root certificates.
func NewTransport(tlsConfig *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: time.Second, KeepAlive: 5 * time.Second}).DialContext,
		TLSClientConfig:       tlsConfig,
		TLSHandshakeTimeout:   2 * time.Second,
		MaxIdleConnsPerHost:   256,
		IdleConnTimeout:       90 * time.Second,
		ResponseHeaderTimeout: slowAttemptTimeout, // most calls have a shorter timeout
	}
}

// parseURL validates a node's base URL and removes a trailing slash. If hasToken is true, the URL must use https or a
// loopback address, so that the token cannot be intercepted.
func parseURL(raw string, hasToken bool) (string, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("client: %w", err)
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return "", fmt.Errorf("client: invalid node URL %q: use a URL such as http://127.0.0.1:8300", raw)
	}
	if hasToken && u.Scheme == "http" && !isLoopback(u.Hostname()) {
		return "", &BarredError{raw, BarReadable, errors.New("refusing to send a token over unencrypted http, where others could intercept the token")}
	}
	return strings.TrimSuffix(raw, "/"), nil
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.Unmap().IsLoopback()
}

// SetToken replaces the client's token, so that a token can be rotated without a restart. The next attempt of every call
// uses the new token, including the calls of a Recorder or of package local. If the token is malformed or would be sent
// unencrypted, SetToken returns an error and keeps the old token. It does not check that the nodes accept the token.
func (c *Client) SetToken(token string) error {
	if token == "" {
		return errors.New("client: the new token is empty")
	}
	for _, base := range c.urls {
		if _, err := parseURL(base, true); err != nil {
			return err
		}
	}
	return c.useToken(token)
}

// authenticator sends requests with one token.
type authenticator struct {
	authorize func(http.Header) // adds the token to a request
	http      *http.Client
}

func (c *Client) useToken(token string) error {
	authorize, err := bearerAuth(token)
	if err != nil {
		return err
	}
	auth := &authenticator{authorize, c.http}
	if token != "" {
		auth.http = withoutRedirects(c.http)
	}
	c.auth.Store(auth)
	return nil
}

// bearerAuth returns a function that adds the token to a request's headers. The closure hides the token when a Client
// is printed.
func bearerAuth(token string) (func(http.Header), error) {
	if token == "" {
		return func(http.Header) {}, nil
	}
	for _, r := range token {
		if r <= ' ' || r > '~' {
			return nil, errors.New("client: the token contains an invalid character, such as a space or a line break")
		}
	}
	return func(h http.Header) { h.Set("Authorization", "Bearer "+token) }, nil
}

// withoutRedirects returns a copy of hc that returns redirect responses instead of following them.
func withoutRedirects(hc *http.Client) *http.Client {
	clone := *hc
	clone.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &clone
}

// Bar is the cause of a BarredError: the kind of TLS or URL misconfiguration that prevents a client from connecting to a node.
type Bar uint8

// The causes of a BarredError.
const (
	BarAuthority   Bar = iota + 1 // no trusted authority signed the node's certificate
	BarName                       // the certificate does not match the node's address
	BarCertificate                // the certificate is expired or otherwise invalid
	BarWantsTLS                   // the URL uses http, but the node serves https
	BarNoTLS                      // the URL uses https, but the node serves http
	BarReadable                   // the token would be sent unencrypted
)

// BarredError reports that the client's configuration prevents it from connecting to a node. The request was not
// carried out, and retrying does not help.
type BarredError struct {
	URL string // the node's base URL
	Bar Bar    // the kind of misconfiguration
	Err error  // the underlying error
}

// Error returns the node's URL and the underlying error.
func (e *BarredError) Error() string { return e.URL + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *BarredError) Unwrap() error { return e.Err }

// wrapTLSError converts the error of a request to base into a *BarredError if a TLS misconfiguration caused it. Other
// errors are returned unchanged.
func wrapTLSError(base string, err error) error {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return &BarredError{base, BarAuthority, e}
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return &BarredError{base, BarName, e}
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &BarredError{base, BarCertificate, e.Err}
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return &BarredError{base, BarNoTLS, errors.New("the node serves http, but the URL uses https")}
	}
	return err
}

// requiresTLS reports whether resp is the response that net/http sends when a plain HTTP request reaches an HTTPS port.
func requiresTLS(base string, resp *http.Response, respBody []byte) bool {
	return resp.StatusCode == http.StatusBadRequest && strings.HasPrefix(base, "http:") &&
		strings.HasPrefix(string(respBody), "Client sent an HTTP request to an HTTPS server")
}

// isMisconfigured reports whether err is a *BarredError, in which case retrying the same node is pointless.
func isMisconfigured(err error) bool {
	_, ok := errors.AsType[*BarredError](err)
	return ok
}
