package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// Whom are Targets that tell who is treated apart, the latest first, and why a unit gets what it gets.
type Whom interface {
	Testers(ctx context.Context, key string, limit int) ([]experiment.Tester, error)
	Exclusions(ctx context.Context, limit int) ([]experiment.Exclusion, error)
	Accounts(ctx context.Context, q experiment.Question) ([]experiment.Account, error)
}

// maxApart bounds a list of testers or of excluded units.
const maxApart = 10_000

type whomServer struct{ whom Whom }

func (s whomServer) routes(r chi.Router, guard *access.Guard, handle handling) {
	r.With(guard.Experiments).Get("/v1/experiments/{key}/testers", handle(s.testers))
	r = r.With(guard.Require(access.RoleExperimenter))
	r.Get("/v1/exclusions", handle(s.exclusions))
	r.Get("/v1/explain", handle(s.explain))
	r.Post("/v1/explain", handle(s.explain))
}

// apartJSON is a tester or an excluded unit.
type apartJSON struct {
	Unit      unitJSON  `json:"unit,omitzero"`
	Treatment string    `json:"treatment,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Since     time.Time `json:"since"`
}

type apartAnswer struct {
	Units []apartJSON `json:"units"`
	More  bool        `json:"more"`
}

func writeApart[T any](w http.ResponseWriter, all []T, form func(T) apartJSON) error {
	out := apartAnswer{Units: []apartJSON{}, More: len(all) > maxApart}
	for _, one := range all[:min(len(all), maxApart)] {
		out.Units = append(out.Units, form(one))
	}
	return problem.WriteJSON(w, http.StatusOK, out)
}

func (s whomServer) testers(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	all, err := s.whom.Testers(r.Context(), key, maxApart+1)
	if err != nil {
		return err
	}
	return writeApart(w, all, func(t experiment.Tester) apartJSON {
		return apartJSON{Unit: unitJSON{t.Unit.Type, sent.ID(t.Unit.ID)}, Treatment: t.Treatment, Since: t.Since.UTC()}
	})
}

func (s whomServer) exclusions(w http.ResponseWriter, r *http.Request) error {
	all, err := s.whom.Exclusions(r.Context(), maxApart+1)
	if err != nil {
		return err
	}
	return writeApart(w, all, func(x experiment.Exclusion) apartJSON {
		return apartJSON{Unit: unitJSON{x.Unit.Type, sent.ID(x.Unit.ID)}, Reason: x.Reason, Since: x.Since.UTC()}
	})
}

type accountJSON struct {
	Decision      decisionJSON     `json:"decision"`
	Name          string           `json:"name,omitempty"`
	TreatmentName string           `json:"treatment_name,omitempty"`
	State         experiment.State `json:"state"`
	Pending       bool             `json:"pending,omitempty"`
	Why           string           `json:"why"`
}

type accountsAnswer struct {
	Experiments []accountJSON `json:"experiments"`
	Warnings    []string      `json:"warnings,omitempty"`
}

func (s whomServer) explain(w http.ResponseWriter, r *http.Request) error {
	req, err := explainRequest(w, r)
	if err != nil {
		return err
	}
	units, q, err := req.question()
	if err != nil {
		return err
	}
	var left sent.LeftOut
	q.Attributes, left = sent.Attributes(req.Attributes)
	out := accountsAnswer{Experiments: []accountJSON{}, Warnings: left.Warnings()}
	for _, q.Unit = range units {
		all, err := s.whom.Accounts(r.Context(), q)
		if err != nil {
			return err
		}
		for _, a := range all {
			if req.Experiments == nil || slices.Contains(req.Experiments, a.Experiment) {
				out.Experiments = append(out.Experiments, accountJSON{newDecisionJSON(a.Decision), a.Name, a.TreatmentName, a.State, a.Pending, a.Why})
			}
		}
	}
	slices.SortFunc(out.Experiments, func(a, b accountJSON) int { return cmp.Compare(a.Decision.Experiment, b.Decision.Experiment) })
	return problem.WriteJSON(w, http.StatusOK, out)
}
