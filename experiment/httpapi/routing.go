package httpapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/chi/v5"
)

// trimSlash ignores a trailing slash in the path.
func trimSlash(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := routedPath(r); len(path) > 1 && strings.HasSuffix(path, "/") {
			chi.RouteContext(r.Context()).RoutePath = strings.TrimSuffix(path, "/")
		}
		next.ServeHTTP(w, r)
	})
}

// routedPath returns the path that the router matches, in which an escaped slash in an ID is not a separator.
func routedPath(r *http.Request) string {
	return cmp.Or(chi.RouteContext(r.Context()).RoutePath, r.URL.RawPath, r.URL.Path)
}

// noRoute returns 404 and suggests routes with a similar path.
func (s *server) noRoute(_ http.ResponseWriter, r *http.Request) error {
	detail := "no route matches the path " + r.URL.Path
	if names := s.parameters.similarRoutes(s.router, routedPath(r)); len(names) > 0 {
		detail += "; the last path segment can be one of: " + strings.Join(names, ", ")
	}
	return kindNoRoute.problem(detail)
}

// similarRoutes returns the last segments of the mounted routes that differ from path only in that segment.
func (params queryParams) similarRoutes(mounted chi.Routes, path string) []string {
	requested := strings.Split(path, "/")
	found := map[string]bool{}
	for operation := range params {
		method, pattern, _ := strings.Cut(operation, " ")
		parts := strings.Split(pattern, "/")
		last := len(parts) - 1
		isSibling := len(parts) == len(requested) && !strings.HasPrefix(parts[last], "{") && slices.EqualFunc(parts[:last], requested[:last], matchesSegment)
		if isSibling && mounted.Match(chi.NewRouteContext(), method, pattern) {
			found[parts[last]] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// matchesSegment reports whether one segment of a route pattern, such as {key}, matches the path segment part.
func matchesSegment(pattern, part string) bool {
	return pattern == part || strings.HasPrefix(pattern, "{") && part != ""
}

// methodNotAllowed returns a handler that responds with 405 and lists the methods of the path.
func methodNotAllowed(routes chi.Routes) func(http.ResponseWriter, *http.Request) error {
	methods := []string{
		http.MethodDelete, http.MethodGet, http.MethodPatch, http.MethodPost, http.MethodPut,
	}
	return func(w http.ResponseWriter, r *http.Request) error {
		var allowed []string
		for _, m := range methods {
			if routes.Match(chi.NewRouteContext(), m, routedPath(r)) {
				allowed = append(allowed, m)
				if m == http.MethodGet {
					allowed = append(allowed, http.MethodHead)
				}
			}
		}
		list := strings.Join(allowed, ", ")
		w.Header().Set("Allow", list)
		return kindMethod.problem(r.Method + " is not allowed for this path; the allowed methods are " + list)
	}
}
