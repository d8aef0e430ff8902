package ofrep

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

const maxBody = 64 << 10

// notSigned ends the message for an ID that a browser client is not allowed to use.
const notSigned = "is not covered by the browser's signed user token: have your server sign a token for this ID, and use the same ID in the context"

// flagRequest asks for the evaluation of flags.
//
// The type only documents the request. readContext decodes into maps, because a context has arbitrary keys.
//
//openapi:name FlagRequest
type flagRequest struct {
	// The user and the targeting attributes. A string under the name of a unit type is the ID for experiments of that type.
	Context struct {
		TargetingKey string `json:"targetingKey"`
		// Whether the evaluation of a single flag confirms the exposure.
		Exposure bool `json:"xpd.exposure,omitempty" jsonschema:"default=true"`
	} `json:"context"`
}

// readContext reads the evaluation context of a request, which describes the user (flags.Person).
func readContext(w http.ResponseWriter, r *http.Request) (flags.Person, error) {
	r.Header.Set("Content-Type", "application/json") // Some clients send no content type, and the body is always JSON.
	var body map[string]json.RawMessage              // A map tolerates fields from later protocol versions.
	if err := problem.Decode(w, r, maxBody, &body); err != nil {
		return flags.Person{}, err
	}
	var entries map[string]json.RawMessage
	if raw, ok := body["context"]; ok && json.Unmarshal(raw, &entries) != nil {
		return flags.Person{}, &experiment.InvalidError{Field: "context", Reason: "must be an object"}
	}
	p, err := flags.ReadPerson(entries)
	if err == nil && !access.BrowserClientOf(r.Context()).MayActForID(p.ID) {
		err = &flagError{status: http.StatusForbidden, Code: codeContext, Details: flags.TargetingKey + " " + notSigned}
	}
	return p, err
}

// bindDecider returns decideIfSigned for one request.
func (s *Server) bindDecider(ctx context.Context) func(experiment.Question) (experiment.Answer, error) {
	return func(q experiment.Question) (experiment.Answer, error) { return s.decideIfSigned(ctx, q) }
}

// decideIfSigned refuses treatments for a unit that the browser's signed user token does not cover. That is not an
// error, because SDKs evaluate all flags at once, including those of unit types for which the browser has no ID.
func (s *Server) decideIfSigned(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if access.BrowserClientOf(ctx).MayActFor(q.Unit.Type, q.Unit.ID) {
		return s.Store.Decide(ctx, q)
	}
	var a experiment.Answer
	for _, key := range q.Experiments {
		a.Decisions = append(a.Decisions, experiment.Decision{
			Experiment: key, Reason: experiment.ReasonWrongUnitType, Detail: "the " + q.Unit.Type + " " + notSigned,
		})
	}
	return a, nil
}

// flagKey returns the flag key in the path. chi leaves the key escaped if the path has significant escapes. A key with
// invalid escapes is returned unchanged and matches no flag.
func flagKey(r *http.Request) string {
	key := chi.URLParam(r, "key")
	if plain, err := url.PathUnescape(key); err == nil && r.URL.RawPath != "" {
		return plain
	}
	return key
}
