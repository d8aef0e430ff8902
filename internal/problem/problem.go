// Package problem decodes JSON requests strictly and writes errors as problem details (application/problem+json, RFC
// 9457).
//
// The package defines the common problem kinds. Each API can add its own kinds and its own mapping from errors to
// problems.
package problem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/go-chi/chi/v5"
)

// Kind is a problem type. Its slug is the last segment of the type URI. Clients match on the slug and the status, so
// neither may change.
type Kind struct {
	Slug   string
	Title  string
	Status int
}

// URI returns the type URI of the kind.
func (k Kind) URI() string { return "/problems/" + k.Slug }

// BadJSON means that the request body is not valid JSON.
func BadJSON() Kind {
	return Kind{"bad-json", "The body is not a single valid JSON value", http.StatusBadRequest}
}

// UnknownField means that the request body has an unknown field.
func UnknownField() Kind {
	return Kind{"unknown-field", "The body has an unknown field", http.StatusBadRequest}
}

// UnknownParameter means that the query has an unknown parameter.
func UnknownParameter() Kind {
	return Kind{"unknown-parameter", "The query has an unknown parameter", http.StatusBadRequest}
}

// TooLarge means that the request body exceeds the size limit.
func TooLarge() Kind {
	return Kind{"too-large", "The body is too large", http.StatusRequestEntityTooLarge}
}

// MediaType means that the request's content type or encoding is not supported.
func MediaType() Kind {
	return Kind{"media-type", "The body must be application/json", http.StatusUnsupportedMediaType}
}

// Invalid means that a value fails validation, regardless of the server's state.
func Invalid() Kind {
	return Kind{"invalid", "A field has an invalid value", http.StatusUnprocessableEntity}
}

// Internal means that an unexpected error occurred.
func Internal() Kind {
	return Kind{"internal", "Internal server error", http.StatusInternalServerError}
}

// Problem is an error that can be written as an HTTP response. Clients see its Detail.
type Problem struct { //nolint:errname // the term that RFC 9457 uses
	Kind   Kind
	Detail string
	Field  string // path into the request, such as events[3].unit.id
}

func (p *Problem) Error() string { return p.Kind.Slug + ": " + p.Detail }

// Body describes an error in the format of RFC 9457.
//
//openapi:name Problem
type Body struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitempty"`
	Field  string `json:"field,omitempty"` // The invalid field of the request, such as treatments[0].weight.
}

// MarshalJSON encodes p as a Body.
func (p *Problem) MarshalJSON() ([]byte, error) {
	return json.Marshal(Body{p.Kind.URI(), p.Kind.Title, p.Kind.Status, p.Detail, p.Field})
}

// Write writes p as the HTTP response.
func (p *Problem) Write(w http.ResponseWriter) error {
	if p.Kind.Status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	return writeResponse(w, p.Kind.Status, "application/problem+json", p)
}

// Handle adapts h to an http.HandlerFunc that writes the error of h as a problem. The handler must not write a response
// if it returns an error. An error that is not a Problem is passed to classify. If classify returns nil, the response
// is a 500 that hides the cause.
//
// Handle logs server errors, so handlers should not. It does not log client errors or errors that a client's disconnect
// caused.
func Handle(logger *slog.Logger, classify func(error) *Problem, h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := h(w, r)
		if err == nil {
			return
		}
		p := FromError(logger, classify, r, err)
		if err := p.Write(w); err != nil {
			logger.ErrorContext(r.Context(), "could not encode the error response", "error", err)
		}
	}
}

// FromError converts err to a problem and logs it, as Handle does. Use it for errors that are embedded in a larger response.
func FromError(logger *slog.Logger, classify func(error) *Problem, r *http.Request, err error) *Problem {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		p = classify(err)
	}
	if p == nil {
		p = &Problem{Kind: Internal()}
	}
	logError(logger, r, p.Kind.Status, err)
	return p
}

func logError(logger *slog.Logger, r *http.Request, status int, err error) {
	clientGone := errors.Is(err, context.Canceled) && r.Context().Err() != nil
	switch {
	case status < http.StatusInternalServerError || clientGone:
	case status == http.StatusServiceUnavailable:
		// Log at debug level, because an overload causes thousands of these errors per second. The client retries, and
		// the metrics count the errors.
		logger.DebugContext(r.Context(), "request refused", "method", r.Method, "route", Route(r), "error", err)
	default:
		logger.ErrorContext(r.Context(), "request failed", "method", r.Method, "route", Route(r), "error", err)
	}
}

// Route returns the request's route pattern, for logs and metrics. Logs and metrics must not use the path, which can
// contain a user's ID. Route returns "none" if no route has matched.
func Route(r *http.Request) string {
	if c := chi.RouteContext(r.Context()); c != nil && c.RoutePattern() != "" {
		return c.RoutePattern()
	}
	return "none"
}

// WriteJSON writes v as a JSON response, in one write and with a Content-Length. If it returns an error, it has written
// nothing.
func WriteJSON(w http.ResponseWriter, status int, v any) error {
	return writeResponse(w, status, "application/json", v)
}

func writeResponse(w http.ResponseWriter, status int, media string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	WriteEncoded(w, status, media, body)
	return nil
}

// WriteEncoded sends a body that is already encoded, followed by a line break.
func WriteEncoded(w http.ResponseWriter, status int, media string, body []byte) {
	body = append(body, '\n')
	h := w.Header()
	h.Set("Content-Type", media)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // a write fails only if the client has disconnected
}
