package openid

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/oauth2"
)

// Error describes a failed sign-in.
type Error struct {
	Message string // what failed and what to do; safe to show to a user who has not signed in
	Cause   error  // details for the log; may be nil
	// Unavailable is true if the provider or xpd's configuration prevents all sign-ins, and not only this one.
	Unavailable bool
}

func (e *Error) Error() string {
	if e.Cause == nil {
		return e.Message
	}
	return fmt.Sprintf("%s: %.500s", e.Message, e.Cause) // the cause can quote a whole response
}

func (e *Error) Unwrap() error { return e.Cause }

// unavailable returns the error for a request to the provider that failed.
func unavailable(cause error) *Error {
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](cause); untrusted {
		return misconfigured("the identity provider's TLS certificate is not trusted (see --oidc-ca-file)", cause)
	}
	return &Error{Message: "the identity provider is not available: try again later, or sign in with a token", Cause: cause, Unavailable: true}
}

// misconfigured returns the error for a problem that only an admin can fix.
func misconfigured(problem string, cause error) *Error {
	return &Error{Message: "single sign-on does not work, because " + problem + ": tell an admin, or sign in with a token", Cause: cause, Unavailable: true}
}

// explainExchangeError returns the error for a failed request to the token endpoint.
func explainExchangeError(err error) *Error {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return unavailable(err)
	}
	// The rest of the response is omitted, because it could quote the request with the client secret.
	cause := fmt.Errorf("the token endpoint responded with status %d and the error %q", refusal.Response.StatusCode, refusal.ErrorCode)
	switch status := refusal.Response.StatusCode; {
	case status >= http.StatusInternalServerError:
		return unavailable(cause)
	case status == http.StatusUnauthorized, refusal.ErrorCode == "invalid_client", refusal.ErrorCode == "unauthorized_client":
		return misconfigured("the identity provider rejected --oidc-client-id or "+SecretName+" in the credentials file", cause)
	}
	return &Error{Message: "the identity provider rejected the authorization code, which has expired or was already used: sign in again", Cause: cause}
}
