// Package httpapi serves recommendations, and changes models and rules.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package httpapi

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	experimentapi "github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/recommend"
)

//go:embed openapi.json
var openAPI []byte

// OpenAPI describes the routes.
func OpenAPI() json.RawMessage { return openAPI }

const (
	maxBody     = 64 << 10
	maxRuleBody = 8 << 20
	maxExcluded = 500
	timeout     = 25 * time.Second
)

// Models keeps them. One that there is not is a *recommend.NotFoundError, but to Remove.
type Models interface {
	List(ctx context.Context) ([]client.Model, error)
	Apply(ctx context.Context, name string, s client.ModelSettings) error
	Train(ctx context.Context, name string) error
	Serve(ctx context.Context, name string, version int) error
	Remove(ctx context.Context, name string) error
}

// Rules keeps them.
type Rules interface {
	List(ctx context.Context) ([]client.ItemRule, error)
	Set(ctx context.Context, r client.ItemRule) error
	Remove(ctx context.Context, name string) error
}

// Options is what the routes are made of. All are required.
type Options struct {
	Recommend func(ctx context.Context, q client.RecommendQuery, why bool) (client.Recommendations, error)
	Models    Models
	Rules     Rules
	Guard     *access.Guard
	Logger    *slog.Logger
}

type server struct{ Options }

// Routes returns a function that adds them to a router.
func Routes(o Options) func(chi.Router) {
	s := server{o}
	return func(r chi.Router) {
		r.With(o.Guard.Require(access.RoleAssign, access.RoleExperimenter, access.RolePage)).
			Get("/v1/units/{type}/{id}/recommendations", s.handle(s.recommend))
		// The shop's server knows what is in stock.
		shop := r.With(o.Guard.Require(access.RoleExperimenter, access.RoleIngest))
		shop.Put("/v1/item-rules/{key}", s.handle(named(s.setRule)))
		shop.Delete("/v1/item-rules/{key}", s.handle(named(func(q request) (any, error) { return nil, o.Rules.Remove(q.Context(), q.name) })))
		r = r.With(o.Guard.Experiments)
		r.Get("/v1/item-rules", s.handle(s.rules))
		r.Get("/v1/models", s.handle(s.list))
		r.Get("/v1/models/{key}", s.handle(named(s.get)))
		r.Put("/v1/models/{key}", s.handle(named(s.apply)))
		r.Post("/v1/models/{key}/train", s.handle(named(func(q request) (any, error) { return s.after(q, o.Models.Train(q.Context(), q.name)) })))
		r.Post("/v1/models/{key}/serve", s.handle(named(s.serve)))
		r.Delete("/v1/models/{key}", s.handle(named(func(q request) (any, error) { return nil, o.Models.Remove(q.Context(), q.name) })))
	}
}

type request struct {
	*http.Request

	w    http.ResponseWriter
	name string
}

func (s server) handle(do func(request) (any, error)) http.HandlerFunc {
	return problem.Handle(s.Logger, classify, func(w http.ResponseWriter, r *http.Request) error {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		q := request{r.WithContext(ctx), w, chi.URLParam(r, "key")}
		answer, err := do(q)
		if err != nil {
			return err
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			who, _ := access.PrincipalOf(ctx)
			s.Logger.InfoContext(ctx, "recommendations were changed", "name", q.name, "how", r.Method+" "+problem.Route(r), "by", who.Name)
		}
		if answer == nil {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		return problem.WriteJSON(w, http.StatusOK, answer)
	})
}

func named(do func(request) (any, error)) func(request) (any, error) {
	return func(q request) (any, error) {
		if err := recommend.CheckName("name", q.name); err != nil {
			return nil, err
		}
		return do(q)
	}
}

func classify(err error) *problem.Problem {
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok {
		return &problem.Problem{Kind: experimentapi.Classify(experiment.ErrNotFound).Kind, Detail: missing.Error()}
	}
	return experimentapi.Classify(err)
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

func (s server) recommend(q request) (any, error) {
	unit, err := unitOf(q.Request)
	if err != nil {
		return nil, err
	}
	page := access.PageOf(q.Context())
	if page != nil && (!page.Signed() || !page.SpeaksFor(unit.Type, unit.ID)) {
		return nil, &problem.Problem{Kind: access.Forbidden(), Field: "unit", Detail: "is not signed for this page: have the shop's server sign it"}
	}
	asked, err := queryOf(q.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	asked.Unit = client.Unit(unit)
	q.w.Header().Set("Cache-Control", "private, no-store")
	// A browser's id may outlast a sign-in, and then speaks for what the customer did on other devices.
	return s.Recommend(q.Context(), asked, page == nil)
}

// unitOf undoes the escapes that chi leaves if the path has some that matter, such as of a slash.
func unitOf(r *http.Request) (experiment.Unit, error) {
	unitType, id := chi.URLParam(r, "type"), chi.URLParam(r, "id")
	if r.URL.RawPath != "" {
		var err error
		if id, err = url.PathUnescape(id); err != nil {
			return experiment.Unit{}, invalid("id", "is not well escaped")
		}
	}
	return experiment.ParseUnit(unitType, id)
}

func queryOf(raw string) (client.RecommendQuery, error) {
	query, err := url.ParseQuery(raw)
	if err != nil { // an item that is dropped for it would be recommended
		return client.RecommendQuery{}, invalid("query", "is not well escaped: write %% as %%25 and ; as %%3B")
	}
	q := client.RecommendQuery{Model: cmp.Or(query.Get("model"), client.ModelMostPopular), Items: query["item"], Exclude: query["exclude"]}
	q.Items = slices.DeleteFunc(q.Items, func(item string) bool { return item == "" }) // as a template has it on other pages
	q.Limit, err = strconv.Atoi(cmp.Or(query.Get("limit"), strconv.Itoa(recommend.DefaultLimit)))
	switch {
	case err != nil || q.Limit < 1 || q.Limit > recommend.MaxLimit:
		return q, invalid("limit", "must be 1 to %d", recommend.MaxLimit)
	case len(q.Items) > recommend.MaxBasis:
		return q, invalid("item", "may be given at most %d times", recommend.MaxBasis)
	case len(q.Exclude) > maxExcluded:
		return q, invalid("exclude", "may be given at most %d times: a rule takes more", maxExcluded)
	}
	return q, recommend.CheckName("model", q.Model)
}

func (s server) list(q request) (any, error) {
	all, err := s.Models.List(q.Context())
	return client.ModelList{Models: all}, err
}

func (s server) get(q request) (any, error) { return s.after(q, nil) }

// after answers the error of a change, or the model.
func (s server) after(q request, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	all, err := s.Models.List(q.Context())
	missing := &recommend.NotFoundError{Name: q.name}
	for _, m := range all {
		if m.Name == q.name {
			return m, nil
		}
		missing.Others = append(missing.Others, m.Name)
	}
	return nil, cmp.Or(err, error(missing))
}

func (s server) apply(q request) (any, error) {
	var in client.ModelSettings
	if q.ContentLength != 0 {
		if err := problem.Decode(q.w, q.Request, maxBody, &in); err != nil {
			return nil, err
		}
	}
	return s.after(q, s.Models.Apply(q.Context(), q.name, in))
}

func (s server) serve(q request) (any, error) {
	var in client.ModelChoice
	if err := problem.Decode(q.w, q.Request, maxBody, &in); err != nil {
		return nil, err
	}
	return s.after(q, s.Models.Serve(q.Context(), q.name, in.Version))
}

func (s server) rules(q request) (any, error) {
	all, err := s.Rules.List(q.Context())
	return client.ItemRuleList{Rules: all}, err
}

// itemID is a text, or a whole number as its digits.
type itemID string

func (id *itemID) UnmarshalJSON(text []byte) error {
	if len(bytes.Trim(text, "-0123456789")) == 0 {
		*id = itemID(text)
		return nil
	}
	return json.Unmarshal(text, (*string)(id))
}

func (s server) setRule(q request) (any, error) {
	var in struct {
		Name     string   `json:"name"`
		Items    []itemID `json:"items"`
		Prefixes []string `json:"prefixes"`
		Only     bool     `json:"only"`
		Models   []string `json:"models"`
	}
	if err := problem.Decode(q.w, q.Request, maxRuleBody, &in); err != nil {
		return nil, err
	}
	if in.Name != "" && in.Name != q.name {
		return nil, invalid("name", "must be that of the path")
	}
	rule := client.ItemRule{Name: q.name, Prefixes: in.Prefixes, Only: in.Only, Models: in.Models}
	for _, id := range in.Items {
		rule.Items = append(rule.Items, string(id))
	}
	return nil, s.Rules.Set(q.Context(), rule)
}
