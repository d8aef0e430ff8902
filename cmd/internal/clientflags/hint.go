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

// tlsHint returns advice for a TLS misconfiguration that keeps the client from connecting to a node, or "".
func (c *Connection) tlsHint(e *client.BarredError) string {
	env := strings.TrimSuffix(c.tokenEnv, "TOKEN") + "CA"
	_, host, _ := strings.Cut(e.URL, "://")
	switch e.Bar {
	case client.BarAuthority: // No trusted CA signed the node's certificate.
		if c.ca == "" {
			return fmt.Sprintf("Pass the cluster's ca.crt with --ca or %s", env)
		}
		return fmt.Sprintf("The CA in %s did not sign the node's certificate. Pass the ca.crt of the node's cluster with --ca", c.ca)
	case client.BarName:
		return "Set --server to a name or address in the node's certificate, or add the name to the certificate with xpd certs --san"
	case client.BarCertificate: // The certificate is expired or otherwise invalid.
		return "Check this host's clock, and renew the node's certificate with xpd certs"
	case client.BarWantsTLS, client.BarReadable: // The URL uses http, but the node or the token requires encryption.
		return fmt.Sprintf("Pass the cluster's ca.crt with --ca or %s, and specify the node without a scheme or as https://%s", env, host)
	case client.BarNoTLS:
		return fmt.Sprintf("If the node is meant to run without --tls-dir, omit --ca and %s, and specify the node as http://%s", env, host)
	}
	return ""
}

// tokenHint returns advice for an HTTP status that denies access, or "" for any other status.
func (c *Connection) tokenHint(status int) string {
	switch {
	case status == http.StatusUnauthorized && c.token == "":
		return fmt.Sprintf("Pass your token with --token-file or %s. To create a token, run xpd token create on a host that has the nodes' token file", c.tokenEnv)
	case status == http.StatusUnauthorized:
		return fmt.Sprintf("The token from %s is unknown to the node, revoked or expired. Pass another token with --token-file or %s", c.tokenSource, c.tokenEnv)
	case status == http.StatusForbidden && c.token == "": // The node requires no token and has rejected the host name.
		return "Set --server to the node's IP address, or to a host name that the node accepts"
	case status == http.StatusForbidden:
		return fmt.Sprintf("Pass a token that has the required role with --token-file or %s. The token from %s does not have that role", c.tokenEnv, c.tokenSource)
	case status == http.StatusTooManyRequests:
		return "The node rejected too many attempts from this host. Wait a few seconds, and make sure that no client keeps sending an invalid token"
	}
	return ""
}
