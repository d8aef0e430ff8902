package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
	"github.com/xpd-platform/xpd/internal/problem"
)

// maxIDs bounds the ids of one person in a request.
const maxIDs = 8

// Decider is an Assigner that answers every question. One that is not is asked without
// attributes.
type Decider interface {
	Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error)
}

type treatmentsRequest struct {
	Unit        unitJSON                   `json:"unit"`
	Units       []unitJSON                 `json:"units"` // other ids of the same person, each of another type
	Attributes  map[string]json.RawMessage `json:"attributes"`
	Previews    []string                   `json:"previews"`
	Experiments []string                   `json:"experiments"` // absent: all that apply
}

type treatmentsResponse struct {
	Unit       unitJSON                    `json:"unit"`
	Treatments []decisionJSON              `json:"treatments"`
	Values     map[string]experiment.Value `json:"values,omitempty"`
	Warnings   []string                    `json:"warnings,omitempty"`
}

type decisionJSON struct {
	Experiment string                      `json:"experiment"`
	Treatment  string                      `json:"treatment,omitempty"`
	Values     map[string]experiment.Value `json:"values,omitempty"`
	Reason     experiment.Reason           `json:"reason"`
	Detail     string                      `json:"detail,omitempty"`
	Run        int                         `json:"run,omitempty"`
	Version    int64                       `json:"version,omitempty"`
}

func (s *server) treatments(w http.ResponseWriter, r *http.Request) error {
	var req treatmentsRequest
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	strict, err := flag(r, "strict")
	if err != nil {
		return err
	}
	ctx, tell := timed(w, r)
	resp, err := s.answer(ctx, req, strict)
	tell()
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, resp)
}

func (s *server) answer(ctx context.Context, req treatmentsRequest, strict bool) (*treatmentsResponse, error) {
	units, q, err := req.question()
	if err != nil {
		return nil, err
	}
	if err := checkSigned(ctx, units...); err != nil {
		return nil, err
	}
	var left sent.LeftOut
	q.Attributes, left = sent.Attributes(req.Attributes)
	odd := left.Warnings()
	for _, u := range units {
		odd = append(odd, s.unitWarnings(u)...)
	}
	if strict && len(odd) > 0 { // before anything is stored
		return nil, refusalFor(odd[0])
	}
	answer, err := s.decide(ctx, units, q)
	if err != nil {
		return nil, err
	}
	resp := treatmentsResponse{Unit: req.Unit, Treatments: make([]decisionJSON, len(answer.Decisions)), Values: answer.Values}
	resp.Warnings = slices.Concat(answer.Warnings, odd)
	if strict && len(resp.Warnings) > 0 {
		return nil, refusalFor(resp.Warnings[0])
	}
	for i, d := range answer.Decisions {
		resp.Treatments[i] = newDecisionJSON(d)
	}
	return &resp, nil
}

func newDecisionJSON(d experiment.Decision) decisionJSON {
	return decisionJSON{
		Experiment: d.Experiment, Treatment: d.Treatment, Values: d.Values,
		Reason: d.Reason, Detail: d.Detail, Run: d.Run, Version: d.Version,
	}
}

// question returns what is asked, of each of the ids of a person, but for the attributes.
func (in treatmentsRequest) question() (units []experiment.Unit, q experiment.Question, err error) {
	if units, err = in.people(); err != nil {
		return nil, q, err
	}
	if len(in.Experiments) > maxKeys {
		return nil, q, invalid("experiments", "must be at most %d", maxKeys)
	}
	if len(in.Attributes) > sent.MaxAttributes {
		return nil, q, invalid("attributes", "must be at most %d", sent.MaxAttributes)
	}
	return units, experiment.Question{Experiments: in.Experiments, Previews: in.Previews}, nil
}

// people returns the ids of the person whom the request is about.
func (in treatmentsRequest) people() ([]experiment.Unit, error) {
	unit, err := in.Unit.domain()
	if err != nil {
		return nil, err
	}
	if len(in.Units) > maxIDs {
		return nil, invalid("units", "must be at most %d", maxIDs)
	}
	units := []experiment.Unit{unit}
	for i, raw := range in.Units {
		field := fmt.Sprintf("units[%d]", i)
		u, err := raw.domain()
		if err != nil {
			return nil, inList(field, err)
		}
		if slices.ContainsFunc(units, func(o experiment.Unit) bool { return o.Type == u.Type }) {
			return nil, invalid(field+".type", "is given twice: an experiment needs one unit")
		}
		units = append(units, u)
	}
	return units, nil
}

// decide asks for each of a person's ids, as every experiment has units of one type.
func (s *server) decide(ctx context.Context, units []experiment.Unit, q experiment.Question) (experiment.Answer, error) {
	var whole experiment.Answer
	for i, u := range units {
		q.Unit = u
		a, err := s.ask(ctx, q)
		if err != nil {
			return whole, err
		}
		if i == 0 {
			whole = a
			continue
		}
		whole.Merge(a, q.Experiments == nil)
	}
	return whole, nil
}

func (s *server) ask(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if d, ok := s.Assigner.(Decider); ok {
		return d.Decide(ctx, q)
	}
	decisions, err := s.Assigner.Treatments(ctx, q.Unit, q.Experiments)
	return experiment.Answer{Decisions: decisions, Values: map[string]experiment.Value{}}, err
}
