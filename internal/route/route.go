// Package route declares HTTP routes in tables. One row gives a route's method, path, roles, request and response.
// The same row mounts the route on a chi router and describes the route in OpenAPI, so the two cannot differ.
//
// Package openapitest generates the OpenAPI documents at development time. The binaries only embed the result.
package route

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// Middleware wraps a handler.
type Middleware = func(http.Handler) http.Handler

// Table holds the routes of one feature and the settings that they share. The function that builds a table must accept
// nil dependencies, because the OpenAPI generator calls it that way.
type Table struct {
	Routes  []Route
	OpenAPI json.RawMessage // The generated document that describes Routes.

	Guard  *access.Guard
	Logger *slog.Logger

	// Classify maps the feature's own errors to problems. If it is nil or returns nil, problem.Classify applies.
	Classify func(error) *problem.Problem
	// OnChange, if set, is called after a JSON or NoBody handler has succeeded, unless the method is GET or HEAD.
	OnChange func(*Request)
	// Adapt, if set, returns the body to send in place of out, the result of a JSON or NoBody handler.
	Adapt func(w http.ResponseWriter, r *http.Request, out any) any

	Timeout time.Duration // The deadline of a handler. Zero means no deadline.
	MaxBody int64         // The size limit of a JSON request body. Zero means 64 KiB.
	Before  []Middleware  // Runs before the guard and before each route's own middleware.

	// PathParams describes path parameters, for every route whose path has them.
	PathParams []Param
	// Errors documents the error response of all routes that are not public. The default is the OpenAPI component named Refusal.
	Errors *Response
}

// NoTimeout is the Timeout of a route to which the table's deadline does not apply.
const NoTimeout time.Duration = -1

// Route is one row of a Table. Pattern, ID, Summary, Access and Handler are required.
type Route struct {
	Pattern     string // The method and the path, such as "GET /v1/sinks/{key}".
	ID          string // The OpenAPI operation ID.
	Summary     string
	Description string
	Access      Access
	Handler     Handler

	// Params lists the query and header parameters. The API rejects query parameters that are not listed.
	Params       []Param
	OptionalBody bool   // An empty request body stands for the zero value.
	Status       int    // The status of a success. The default is 200, or 204 if the handler returns None.
	Returns      string // The description of that response.

	Timeout time.Duration // Overrides Table.Timeout.
	MaxBody int64         // Overrides Table.MaxBody.
	Before  []Middleware  // Runs before the guard.
	After   []Middleware  // Runs between the guard and the handler.

	// The remaining fields only affect the OpenAPI document.

	Body      *Body            // Replaces the request body that Handler declares.
	Responses map[int]Response // Adds responses by status, or replaces the response that Handler declares.
	Errors    *Response        // Overrides Table.Errors.
}

// Method returns the HTTP method of the route.
func (r Route) Method() string {
	method, _, _ := strings.Cut(r.Pattern, " ")
	return method
}

// Path returns the chi pattern of the route.
func (r Route) Path() string {
	_, path, _ := strings.Cut(r.Pattern, " ")
	return path
}

// Mount adds the routes to router. It panics if a route does not declare its Access.
func (t Table) Mount(router chi.Router) {
	const defaultMaxBody = 64 << 10
	for _, r := range t.Routes {
		r.Timeout = cmp.Or(r.Timeout, t.Timeout)
		r.MaxBody = cmp.Or(r.MaxBody, t.MaxBody, defaultMaxBody)
		chain := slices.Concat(t.Before, r.Before, r.Access.buildGuard(t.Guard, r), r.After)
		router.With(chain...).Method(r.Method(), r.Path(), r.Handler.build(t, r))
	}
}

// ListParams returns all parameters of r: the path parameters in the order of the path, and then the others.
// A path parameter that neither r nor the table describes is a plain string.
func (t Table) ListParams(r Route) []Param {
	var params []Param
	described := slices.Concat(r.Params, t.PathParams)
	for segment := range strings.SplitSeq(r.Path(), "/") {
		name, ok := strings.CutPrefix(strings.TrimSuffix(segment, "}"), "{")
		if !ok {
			continue
		}
		param := Path(name, "")
		if i := slices.IndexFunc(described, func(p Param) bool { return p.In == inPath && p.Name == name }); i >= 0 {
			param = described[i]
		}
		params = append(params, param)
	}
	return append(params, slices.DeleteFunc(slices.Clone(r.Params), func(p Param) bool { return p.In == inPath })...)
}

func (t Table) classify(err error) *problem.Problem {
	if t.Classify != nil {
		if p := t.Classify(err); p != nil {
			return p
		}
	}
	return problem.Classify(err)
}
