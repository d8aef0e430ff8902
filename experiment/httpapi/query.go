package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/problem"
)

// queryParams maps each route, such as GET /v1/experiments, to the query parameters that the OpenAPI document lists for
// it.
type queryParams map[string][]queryParam

type queryParam struct {
	name   string
	isList bool // the parameter may be repeated
}

// readParameters returns the query parameters of every operation in doc.
func readParameters(doc []byte) (queryParams, error) {
	type parameter struct {
		Ref  string `json:"$ref"`
		Name string `json:"name"`
		In   string `json:"in"`

		Schema struct {
			Type any `json:"type"`
		} `json:"schema"`
	}
	var read struct {
		Paths map[string]map[string]struct {
			Parameters []parameter `json:"parameters"`
		} `json:"paths"`
		Components struct {
			Parameters map[string]parameter `json:"parameters"`
		} `json:"components"`
	}
	if err := json.Unmarshal(doc, &read); err != nil {
		return nil, fmt.Errorf("read the parameters of routes: %w", err)
	}
	params := queryParams{}
	for path, operations := range read.Paths {
		for method, operation := range operations {
			route := strings.ToUpper(method) + " " + path
			params[route] = nil
			for _, p := range operation.Parameters {
				if name, ok := strings.CutPrefix(p.Ref, "#/components/parameters/"); ok {
					p = read.Components.Parameters[name]
				}
				if p.In == "query" {
					params[route] = append(params[route], queryParam{p.Name, p.Schema.Type == "array"})
				}
			}
		}
	}
	return params, nil
}

// rejectUnknownParams rejects query parameters that the route does not have, and conflicting values of one parameter,
// because a response that ignores a parameter looks correct.
// It must run after routing. Paths outside /v1/ are exempt because load balancer probes add
// arbitrary parameters, and /v1/node/ because newer nodes may send new ones.
func (s *server) rejectUnknownParams(next http.Handler) http.Handler {
	return s.handle(func(w http.ResponseWriter, r *http.Request) error {
		if r.URL.RawQuery != "" {
			pattern := chi.RouteContext(r.Context()).RoutePattern()
			if strings.HasPrefix(pattern, "/v1/") && !strings.HasPrefix(pattern, "/v1/node/") {
				if err := s.parameters.checkQuery(r, pattern); err != nil {
					return err
				}
			}
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

func (params queryParams) checkQuery(r *http.Request, pattern string) error {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	known, query := params[method+" "+pattern], r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		i := slices.IndexFunc(known, func(p queryParam) bool { return p.name == name })
		if i < 0 {
			return unknownParamError(name, known)
		}
		if values := slices.Compact(query[name]); len(values) > 1 && !known[i].isList {
			return invalid(name, "takes one value, but the query has both %.40q and %.40q: send a request for each value", values[0], values[1])
		}
	}
	return nil
}

func unknownParamError(name string, known []queryParam) error {
	detail := "this route has no query parameters"
	if len(known) > 0 {
		names := make([]string, len(known))
		for i, p := range known {
			names[i] = p.name
		}
		detail = "this route accepts only " + strings.Join(names, ", ")
	}
	return &problem.Problem{Kind: problem.UnknownParameter(), Detail: detail, Field: name}
}

// boolParam reads a boolean query parameter. The default is false.
func boolParam(r *http.Request, name string) (bool, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, invalid(name, "must be 1 or 0, but is %.40q", text)
	}
	return on, nil
}
