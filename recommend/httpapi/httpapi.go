// Package httpapi serves the routes that return recommendations, and that manage models and item rules.
//
// Its names are for xpd's own use and may change: see docs/reference/compatibility.md.
package httpapi

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // for the OpenAPI document
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/recommend/wire"
)

//go:embed openapi.gen.json
var openAPI []byte

const (
	maxRuleBody = 8 << 20
	maxExcluded = 500
	timeout     = 25 * time.Second
)

// Models stores models. Apply creates or changes a model, Train requests a training, and Serve selects the version that serves
// recommendations. Train and Serve return a *recommend.NotFoundError for an unknown name.
type Models interface {
	List(ctx context.Context) ([]wire.Model, error)
	Apply(ctx context.Context, name string, s wire.ModelSettings) error
	Train(ctx context.Context, name string) error
	Serve(ctx context.Context, name string, version int) error
	Remove(ctx context.Context, name string) error
}

// Rules stores item rules.
type Rules interface {
	List(ctx context.Context) ([]wire.ItemRule, error)
	Set(ctx context.Context, r wire.ItemRule) error
	Remove(ctx context.Context, name string) error
}

// Options holds the dependencies of the routes. All fields are required.
type Options struct {
	// Recommend returns recommendations. If explain is true, each item lists the items that led to it.
	Recommend func(ctx context.Context, q client.RecommendQuery, explain bool) (client.Recommendations, error)
	Models    Models
	Rules     Rules
	Guard     *access.Guard
	Logger    *slog.Logger
}

type server struct{ Options }

// Table returns the routes of recommendations, models and item rules.
func Table(o Options) route.Table {
	s := server{o}
	ruleEditors := route.Roles(access.RoleExperimenter, access.RoleIngest) // The application knows what is in stock.
	return route.Table{
		OpenAPI: openAPI, Guard: o.Guard, Logger: o.Logger, Classify: classify, Timeout: timeout, OnChange: s.logChange,
		PathParams: []route.Param{
			route.Path("key", "The name of the model or rule.").CheckWith(func(name string) error { return recommend.CheckName("name", name) }),
			route.Path("id", "The unit's ID, escaped as a path segment."),
		},
		Routes: []route.Route{{
			Pattern: "GET /v1/units/{type}/{id}/recommendations", ID: "recommend", Summary: "Recommend items to a unit",
			Description: "A browser client needs a signed user token for the unit.",
			Access:      route.Roles(access.RoleAssign, access.RoleExperimenter, access.RolePage), Handler: route.NoBody(s.recommend),
			Params: []route.Param{
				route.Query[string]("model", "The name of the model. The default is most_popular."),
				route.Query[int]("limit", "The number of items. The default is 10.").Constrain(fmt.Sprint("minimum=1,maximum=", recommend.MaxLimit)),
				route.Query[[]string]("item", "Recommend for these items, instead of the unit's events.").Constrain(fmt.Sprint("maxItems=", recommend.MaxBasis)),
				route.Query[[]string]("exclude", "Additional items to exclude.").Constrain(fmt.Sprint("maxItems=", maxExcluded)),
			},
		}, {
			Pattern: "GET /v1/models", ID: "listModels", Summary: "List the recommendation models",
			Access: route.Experiments(), Handler: route.NoBody(s.list),
		}, {
			Pattern: "GET /v1/models/{key}", ID: "getModel", Summary: "Read a model",
			Access: route.Experiments(), Handler: route.NoBody(s.get),
		}, {
			Pattern: "PUT /v1/models/{key}", ID: "applyModel", Summary: "Create or change a model, and request a training",
			Access: route.Experiments(), Handler: route.JSON(s.apply), OptionalBody: true,
		}, {
			Pattern: "DELETE /v1/models/{key}", ID: "removeModel", Summary: "Remove a model and its versions",
			Access: route.Experiments(), Handler: route.NoBody(s.remove),
		}, {
			Pattern: "POST /v1/models/{key}/train", ID: "trainModel", Summary: "Request a training",
			Access: route.Experiments(), Handler: route.NoBody(s.train),
		}, {
			Pattern: "POST /v1/models/{key}/serve", ID: "serveModel", Summary: "Choose which of a model's two versions serves recommendations",
			Description: "Choosing the older version suspends scheduled training until a user requests a training.",
			Access:      route.Experiments(), Handler: route.JSON(s.serve),
		}, {
			Pattern: "GET /v1/item-rules", ID: "listItemRules", Summary: "List the rules that exclude items from recommendations",
			Access: route.Experiments(), Handler: route.NoBody(s.listRules),
		}, {
			Pattern: "PUT /v1/item-rules/{key}", ID: "setItemRule", Summary: "Create or replace an item rule",
			Access: ruleEditors, Handler: route.JSON(s.setRule), MaxBody: maxRuleBody,
			Body: &route.Body{Content: route.Content{route.MediaJSON: wire.ItemRule{}}},
		}, {
			Pattern: "DELETE /v1/item-rules/{key}", ID: "removeItemRule", Summary: "Remove an item rule",
			Access: ruleEditors, Handler: route.NoBody(s.removeRule),
		}},
	}
}

func (s server) logChange(r *route.Request) {
	s.Logger.InfoContext(r.Context(), "model or item rule changed", "name", r.Param("key"), "how", r.Method+" "+problem.Route(r.Request), "by", r.Caller())
}

func classify(err error) *problem.Problem {
	if missing, ok := errors.AsType[*recommend.NotFoundError](err); ok {
		return &problem.Problem{Kind: problem.NotFound(), Detail: missing.Error()}
	}
	return nil
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

func (s server) recommend(r *route.Request) (client.Recommendations, error) {
	unit, err := parseUnit(r)
	if err != nil {
		return client.Recommendations{}, err
	}
	browser := access.BrowserClientOf(r.Context()) // nil unless the caller is a browser client
	if browser != nil && (!browser.Signed() || !browser.MayActFor(unit.Type, unit.ID)) {
		return client.Recommendations{}, &problem.Problem{
			Kind: access.Forbidden(), Field: "unit", Detail: "is not covered by the browser's signed user token: have your server sign a token for this unit",
		}
	}
	query, err := parseQuery(r.URL.RawQuery)
	if err != nil {
		return client.Recommendations{}, err
	}
	query.Unit = client.Unit(unit)
	r.ResponseHeader.Set("Cache-Control", "private, no-store")
	// Browser clients get no explanations. A browser's ID can outlast a sign-in, and the explanations would reveal what
	// the customer did on other devices.
	return s.Recommend(r.Context(), query, browser == nil)
}

// parseUnit returns the unit in the path. It unescapes the ID, because chi leaves parameters escaped if the path
// contains significant escapes such as %2F.
func parseUnit(r *route.Request) (experiment.Unit, error) {
	unitType, id := r.Param("type"), r.Param("id")
	if r.URL.RawPath != "" {
		var err error
		if id, err = url.PathUnescape(id); err != nil {
			return experiment.Unit{}, invalid("id", "has invalid percent-encoding")
		}
	}
	return experiment.ParseUnit(unitType, id)
}

func parseQuery(raw string) (client.RecommendQuery, error) {
	query, err := url.ParseQuery(raw)
	if err != nil { // silently dropping an exclude parameter would recommend that item
		return client.RecommendQuery{}, invalid("query", "has invalid percent-encoding: write %% as %%25 and ; as %%3B")
	}
	q := client.RecommendQuery{Model: cmp.Or(query.Get("model"), wire.ModelMostPopular), Items: query["item"], Exclude: query["exclude"]}
	q.Items = slices.DeleteFunc(q.Items, func(item string) bool { return item == "" }) // a page template sends an empty item on pages without a product
	q.Limit, err = strconv.Atoi(cmp.Or(query.Get("limit"), strconv.Itoa(recommend.DefaultLimit)))
	switch {
	case err != nil || q.Limit < 1 || q.Limit > recommend.MaxLimit:
		return q, invalid("limit", "must be 1 to %d", recommend.MaxLimit)
	case len(q.Items) > recommend.MaxBasis:
		return q, invalid("item", "may be given at most %d times", recommend.MaxBasis)
	case len(q.Exclude) > maxExcluded:
		return q, invalid("exclude", "may be given at most %d times: use an item rule to exclude more items", maxExcluded)
	}
	return q, recommend.CheckName("model", q.Model)
}

func (s server) list(r *route.Request) (wire.ModelList, error) {
	models, err := s.Models.List(r.Context())
	return wire.ModelList{Models: models}, err
}

func (s server) get(r *route.Request) (wire.Model, error) {
	models, err := s.Models.List(r.Context())
	missing := &recommend.NotFoundError{Name: r.Param("key")}
	for _, m := range models {
		if m.Name == missing.Name {
			return m, nil
		}
		missing.Others = append(missing.Others, m.Name)
	}
	return wire.Model{}, cmp.Or(err, error(missing))
}

// finishChange returns err if the change failed, and the model's status otherwise.
func (s server) finishChange(r *route.Request, err error) (wire.Model, error) {
	if err != nil {
		return wire.Model{}, err
	}
	return s.get(r)
}

func (s server) apply(r *route.Request, in wire.ModelSettings) (wire.Model, error) {
	return s.finishChange(r, s.Models.Apply(r.Context(), r.Param("key"), in))
}

func (s server) train(r *route.Request) (wire.Model, error) {
	return s.finishChange(r, s.Models.Train(r.Context(), r.Param("key")))
}

func (s server) serve(r *route.Request, in wire.ModelChoice) (wire.Model, error) {
	return s.finishChange(r, s.Models.Serve(r.Context(), r.Param("key"), in.Version))
}

func (s server) remove(r *route.Request) (route.None, error) {
	return route.None{}, s.Models.Remove(r.Context(), r.Param("key"))
}

func (s server) listRules(r *route.Request) (wire.ItemRuleList, error) {
	rules, err := s.Rules.List(r.Context())
	return wire.ItemRuleList{Rules: rules}, err
}

func (s server) removeRule(r *route.Request) (route.None, error) {
	return route.None{}, s.Rules.Remove(r.Context(), r.Param("key"))
}

// itemID is an item ID that accepts a JSON string or a JSON integer.
type itemID string

func (id *itemID) UnmarshalJSON(text []byte) error {
	if len(bytes.Trim(text, "-0123456789")) == 0 {
		*id = itemID(text)
		return nil
	}
	return json.Unmarshal(text, (*string)(id))
}

// ruleRequest is an item rule whose items can also be JSON numbers.
type ruleRequest struct {
	wire.ItemRule

	Items []itemID `json:"items"`
}

func (s server) setRule(r *route.Request, in ruleRequest) (route.None, error) {
	rule := in.ItemRule
	rule.Name = r.Param("key")
	if in.Name != "" && in.Name != rule.Name {
		return route.None{}, invalid("name", "must be the same as the rule's name in the request path")
	}
	for _, id := range in.Items {
		rule.Items = append(rule.Items, string(id))
	}
	return route.None{}, s.Rules.Set(r.Context(), rule)
}
