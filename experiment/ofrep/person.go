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

const notSigned = "is not signed for this page: have the shop's server sign it, and name the same id in the context"

// readPerson reads the context of a request.
func readPerson(w http.ResponseWriter, r *http.Request) (flags.Person, error) {
	r.Header.Set("Content-Type", "application/json") // some clients send none, and it is nothing else
	var body map[string]json.RawMessage              // with fields of later versions
	if err := problem.Decode(w, r, maxBody, &body); err != nil {
		return flags.Person{}, err
	}
	var entries map[string]json.RawMessage
	if raw, ok := body["context"]; ok && json.Unmarshal(raw, &entries) != nil {
		return flags.Person{}, &experiment.InvalidError{Field: "context", Reason: "must be an object"}
	}
	p, err := flags.ReadPerson(entries)
	if err == nil && !access.PageOf(r.Context()).SpeaksForID(p.ID) {
		err = &failure{status: http.StatusForbidden, Code: codeContext, Details: flags.TargetingKey + " " + notSigned}
	}
	return p, err
}

func (s *Server) decide(ctx context.Context, p flags.Person, by *experiment.Snapshot, about []experiment.Flag) (flags.Found, error) {
	return flags.Decide(p, by.DomainUnits(), about, func(q experiment.Question) (experiment.Answer, error) { return s.ask(ctx, q) })
}

// ask gives a signed page nothing for a unit that is not its own. That is no error: SDKs ask for
// all flags at once, also those of unit types that the page has no id of.
func (s *Server) ask(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if access.PageOf(ctx).SpeaksFor(q.Unit.Type, q.Unit.ID) {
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

// flagKey returns the flag that the path names. chi leaves it escaped if the path has escapes
// that matter; what is not well escaped is no flag's key.
func flagKey(r *http.Request) string {
	key := chi.URLParam(r, "key")
	if plain, err := url.PathUnescape(key); err == nil && r.URL.RawPath != "" {
		return plain
	}
	return key
}
