package route_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/internal/route/openapitest"
)

// Note is a short text.
//
// This paragraph is not part of the description.
//
//openapi:name TestNote
//openapi:closed
type Note struct {
	Text  string   `json:"text" jsonschema:"maxLength=20"` // The text.
	Size  int64    `json:"size,omitempty" jsonschema:"minimum=1"`
	Score *float64 `json:"score,omitempty" jsonschema:"nullable"`
	Reply *Note    `json:"reply,omitempty"`
}

func newTable() route.Table {
	logger := slog.New(slog.DiscardHandler)
	echo := route.JSON(func(_ *route.Request, in Note) (Note, error) { return in, nil })
	fail := func(err error) route.Handler {
		return route.NoBody(func(*route.Request) (route.None, error) { return route.None{}, err })
	}
	checkKey := func(key string) error {
		if key == "bad" {
			return problem.WrapInvalid(errors.New("bad key"))
		}
		return nil
	}
	wait := route.Raw[route.None, route.None](func(_ http.ResponseWriter, r *http.Request) error {
		<-r.Context().Done()
		return context.Cause(r.Context())
	})
	public := route.Public()
	return route.Table{
		Guard: access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}), Logger: logger, MaxBody: 32,
		PathParams: []route.Param{route.Path("key", "The key.").CheckWith(checkKey)},
		OnChange:   func(r *route.Request) { r.ResponseHeader.Set("Changed", "yes") },
		Routes: []route.Route{
			{Pattern: "PUT /notes/{key}", ID: "put", Summary: "Put", Access: route.Roles(access.RoleDBA), Handler: echo, Status: http.StatusCreated},
			{Pattern: "POST /optional", ID: "optional", Summary: "Optional", Access: public, Handler: echo, OptionalBody: true},
			{Pattern: "GET /empty", ID: "empty", Summary: "Empty", Access: route.Experiments(), Handler: fail(nil)},
			{Pattern: "DELETE /missing", ID: "missing", Summary: "Missing", Access: public, Handler: fail(experiment.ErrNotFound)},
			{Pattern: "GET /broken", ID: "broken", Summary: "Broken", Access: public, Handler: fail(errors.New("secret"))},
			{Pattern: "GET /slow", ID: "slow", Summary: "Slow", Access: public, Handler: wait, Timeout: time.Nanosecond},
			{Pattern: "GET /node", ID: "node", Summary: "Node", Access: route.Nodes(), Handler: fail(nil)},
		},
	}
}

func TestTable_Mount(t *testing.T) {
	t.Parallel()
	router := chi.NewRouter()
	newTable().Mount(router)
	for _, tt := range []struct {
		request, body string
		status        int
		contains      string
		changed       bool
	}{
		{"PUT /notes/a", `{"text":"hi"}`, 201, `{"text":"hi"}`, true},
		{"PUT /notes/a", ``, 400, "bad-json", false},
		{"PUT /notes/a", `{"other":1}`, 400, "unknown-field", false},
		{"PUT /notes/a", strings.Repeat(" ", 33), 413, "too-large", false},
		{"PUT /notes/bad", `{`, 422, "bad key", false},
		{"POST /optional", ``, 200, `{"text":""}`, true},
		{"GET /empty", ``, 204, "", false},
		{"DELETE /missing", ``, 404, "not-found", false},
		{"GET /broken", ``, 500, "internal", false},
		{"GET /slow", ``, 503, "unavailable", false},
		{"GET /node", ``, 401, "unauthorized", false},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(tt.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		router.ServeHTTP(w, r)
		changed := w.Header().Get("Changed") != ""
		if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.contains) || changed != tt.changed {
			t.Errorf("%s %q = %d %s (changed: %v), want %d with %q (changed: %v)", tt.request, tt.body, w.Code, w.Body, changed, tt.status, tt.contains, tt.changed)
		}
	}
}

func TestTable_Mount_requiresAccess(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("Mount accepted a route without Access")
		}
	}()
	table := newTable()
	table.Routes[0].Access = route.Access{}
	table.Mount(chi.NewRouter())
}

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	openapitest.Check(t, openapitest.Document{Table: newTable(), File: "testdata/notes.gen.json", Enums: map[string][]string{"TestNote.text": {"hi"}}})
}

func TestDecoding_checksBeforeTheBody(t *testing.T) {
	t.Parallel()
	table, router := newTable(), chi.NewRouter()
	table.Routes[0].Handler = route.Decoding[Note](func(r *route.Request) (note Note, err error) {
		if r.Param("key") == "missing" {
			return note, experiment.ErrNotFound
		}
		err = r.Decode(&note)
		return note, err
	})
	table.Mount(router)
	for _, tt := range []struct {
		key, body string
		status    int
	}{{"a", `{"text":"hi"}`, 201}, {"a", strings.Repeat(" ", 33), 413}, {"missing", "{", 404}} {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/notes/"+tt.key, strings.NewReader(tt.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		if router.ServeHTTP(w, r); w.Code != tt.status {
			t.Errorf("PUT /notes/%s %q = %d, want %d", tt.key, tt.body, w.Code, tt.status)
		}
	}
}
