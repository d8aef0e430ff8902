package clientflags

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/client"
)

// AccessError is a TLS, authentication or authorization error, with a hint on how to fix it.
type AccessError struct {
	Err  error
	Hint string
}

func (e *AccessError) Error() string { return e.Err.Error() + "\n" + e.Hint }

func (e *AccessError) Unwrap() error { return e.Err }

// Explain wraps a TLS, authentication or authorization error in an *AccessError. It returns other errors unchanged.
func (c *Connection) Explain(err error) error {
	if _, done := errors.AsType[*AccessError](err); done || err == nil {
		return err
	}
	hint := ""
	if b, ok := errors.AsType[*client.BarredError](err); ok {
		hint = c.tlsHint(b)
	} else if p, ok := errors.AsType[*client.Problem](err); ok {
		hint = c.tokenHint(p.Status)
	}
	if hint == "" {
		return err
	}
	return &AccessError{Err: err, Hint: hint}
}

// tlsHint returns advice for a TLS mismatch between the client and a node, or "".
func (c *Connection) tlsHint(e *client.BarredError) string {
	env := strings.TrimSuffix(c.tokenEnv, "TOKEN") + "CA"
	_, host, _ := strings.Cut(e.URL, "://")
	switch e.Bar {
	case client.BarAuthority:
		if c.ca == "" {
			return fmt.Sprintf("Give the cluster's ca.crt with --ca or %s", env)
		}
		return fmt.Sprintf("%s is not of the authority that has signed its certificate: give the ca.crt of that cluster with --ca", c.ca)
	case client.BarName:
		return "Name the node with --server as its certificate does, or make it another one: xpd certs --san"
	case client.BarCertificate:
		return "See that the clock here is right, and renew the node's certificate: xpd certs"
	case client.BarWantsTLS, client.BarReadable:
		return fmt.Sprintf("Give the cluster's ca.crt with --ca or %s, and name the node without a scheme or as https://%s", env, host)
	case client.BarNoTLS:
		return fmt.Sprintf("If its xpd shall run without --tls-dir, leave --ca and %s out and name it as http://%s", env, host)
	}
	return ""
}

// tokenHint returns advice for an HTTP status that denies access, or "" for any other status.
func (c *Connection) tokenHint(status int) string {
	switch {
	case status == http.StatusUnauthorized && c.token == "":
		return fmt.Sprintf("Give your token with --token-file or %s; xpd token new makes one, where the nodes' token file is", c.tokenEnv)
	case status == http.StatusUnauthorized:
		return fmt.Sprintf("The token of %s is unknown there, was revoked or has expired: give another with --token-file or %s", c.tokenSource, c.tokenEnv)
	case status == http.StatusForbidden && c.token == "": // The node requires no token and has rejected the host name.
		return "Name the node with --server by its address, or as its xpd says"
	case status == http.StatusForbidden:
		return fmt.Sprintf("Give a token of such a role with --token-file or %s; that of %s has others", c.tokenEnv, c.tokenSource)
	case status == http.StatusTooManyRequests:
		return "Too many tries from this host were refused: wait some seconds, and see that nobody goes on with a wrong token"
	}
	return ""
}
