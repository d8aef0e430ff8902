package ofrep

import (
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
)

// Two official providers deviate from the protocol in ways that conflict with other providers. The User-Agent of their HTTP
// libraries identifies them.

// isKotlinProvider recognizes the provider that rejects a response with a field that it does not know, such as eventStreams.
func isKotlinProvider(r *http.Request) bool {
	return strings.HasPrefix(strings.ToLower(r.UserAgent()), "ktor")
}

// adaptToProvider returns the body of a single evaluation's response in a form that the provider accepts.
//
// The Ruby provider raises an exception unless a result has the field value, and an error the field error_code. The providers for
// Python and JavaScript would report a null value as a type mismatch.
func adaptToProvider(r *http.Request, body any) any {
	if !strings.HasPrefix(r.UserAgent(), "Faraday") {
		return body
	}
	switch b := body.(type) {
	case flags.Evaluation:
		if b.Value == nil {
			b.Value = &experiment.Value{} // The zero Value is encoded as null.
		}
		return b
	case flagError:
		return struct {
			flagError
			RubyCode    string `json:"error_code"`
			RubyDetails string `json:"error_details"`
		}{b, b.Code, b.Details}
	}
	return body
}
