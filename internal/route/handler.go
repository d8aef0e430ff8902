package route

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"slices"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// None is the type of a missing request body or response body.
type None struct{}

// Handler serves a route and declares the JSON types of its request and response.
type Handler struct {
	In, Out reflect.Type // The types of the request body and the response body.

	build func(Table, Route) http.Handler // Creates the http.Handler when the route is mounted.
}

// Request is the request that a JSON or NoBody handler receives.
type Request struct {
	*http.Request

	ResponseHeader http.Header
	Status         int // The status of a successful response. The handler can change it.

	writer  http.ResponseWriter
	maxBody int64
}

// Param returns a path parameter.
func (r *Request) Param(name string) string { return chi.URLParam(r.Request, name) }

// Caller returns the name of the caller's token, or "" if the node requires no tokens.
func (r *Request) Caller() string {
	principal, _ := access.PrincipalOf(r.Context())
	return principal.Name
}

// JSON returns a handler that strictly decodes the request body, calls serve and encodes the result.
func JSON[In, Out any](serve func(*Request, In) (Out, error)) Handler {
	h := Handler{In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out]()}
	hasBody := h.In != reflect.TypeFor[None]()
	h.build = func(t Table, row Route) http.Handler {
		status := row.SuccessStatus()
		return t.adapt(row, func(w http.ResponseWriter, r *http.Request) error {
			var in In
			if hasBody && (r.ContentLength != 0 || !row.OptionalBody) {
				if err := problem.Decode(w, r, row.MaxBody, &in); err != nil {
					return err
				}
			}
			request := &Request{Request: r, ResponseHeader: w.Header(), Status: status, writer: w, maxBody: row.MaxBody}
			out, err := serve(request, in)
			if err != nil {
				return err
			}
			return t.respond(w, request, out)
		})
	}
	return h
}

// NoBody is like [JSON], for a route that reads no request body.
func NoBody[Out any](serve func(*Request) (Out, error)) Handler {
	return JSON(func(r *Request, _ None) (Out, error) { return serve(r) })
}

// Decoding is like [JSON], for a handler that calls Request.Decode itself, because it first checks the path or the headers,
// or because it decodes into a more lenient type. In only documents the route.
func Decoding[In, Out any](serve func(*Request) (Out, error)) Handler {
	h := NoBody(serve)
	h.In = reflect.TypeFor[In]()
	return h
}

// Decode strictly decodes the JSON request body into v.
func (r *Request) Decode(v any) error { return problem.Decode(r.writer, r.Request, r.maxBody, v) }

// Raw returns a handler that reads the request and writes the response itself, for example to stream. The timeout,
// the parameter checks and the error mapping still apply. In and Out only document the route.
func Raw[In, Out any](serve func(http.ResponseWriter, *http.Request) error) Handler {
	return Handler{reflect.TypeFor[In](), reflect.TypeFor[Out](), func(t Table, row Route) http.Handler { return t.adapt(row, serve) }}
}

// HTTP returns a handler that is mounted as it is, behind the middleware and the guard. In and Out only document the route.
func HTTP[In, Out any](h http.Handler) Handler {
	return Handler{reflect.TypeFor[In](), reflect.TypeFor[Out](), func(Table, Route) http.Handler { return h }}
}

// SuccessStatus returns Status or its default.
func (r Route) SuccessStatus() int {
	if r.Handler.Out == reflect.TypeFor[None]() {
		return cmp.Or(r.Status, http.StatusNoContent)
	}
	return cmp.Or(r.Status, http.StatusOK)
}

// adapt adds the timeout, the parameter checks and the error mapping to serve.
func (t Table) adapt(row Route, serve func(http.ResponseWriter, *http.Request) error) http.Handler {
	checked := slices.DeleteFunc(t.ListParams(row), func(p Param) bool { return p.Check == nil })
	return problem.Handle(t.Logger, t.classify, func(w http.ResponseWriter, r *http.Request) error {
		for _, p := range checked {
			if err := p.Check(chi.URLParam(r, p.Name)); err != nil {
				return err
			}
		}
		if row.Timeout > 0 {
			ctx, cancel := context.WithTimeout(r.Context(), row.Timeout)
			defer cancel()
			r = r.WithContext(ctx)
		}
		return serve(w, r)
	})
}

// respond calls Table.OnChange for a successful change, and writes out as the response with the status r.Status.
func (t Table) respond(w http.ResponseWriter, r *Request, out any) error {
	if t.OnChange != nil && r.Method != http.MethodGet && r.Method != http.MethodHead {
		t.OnChange(r)
	}
	if _, none := out.(None); none || r.Status == http.StatusNoContent || r.Status == http.StatusNotModified {
		w.WriteHeader(r.Status)
		return nil
	}
	if t.Adapt != nil {
		out = t.Adapt(w, r.Request, out)
	}
	return problem.WriteJSON(w, r.Status, out)
}
