package httpapi

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
	"github.com/xpd-platform/xpd/internal/problem"
)

// explanation is how the decision about a unit comes about, and the decision itself, as
// POST /v1/treatments would answer it now.
type explanation struct {
	Unit     unitJSON             `json:"unit"`
	Steps    []experiment.Finding `json:"steps"`
	Decision decisionJSON         `json:"decision"`
}

// explain goes by the id of the person that the experiment treats.
func (s *server) explain(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	req, err := explainRequest(w, r)
	if err != nil {
		return err
	}
	if len(req.Experiments) > 0 && (len(req.Experiments) > 1 || req.Experiments[0] != key) {
		return invalid("experiments", "must be left out, as the path names the experiment")
	}
	units, q, err := req.question()
	if err != nil {
		return err
	}
	var left sent.LeftOut
	q.Attributes, left = sent.Attributes(req.Attributes)
	var out explanation
	for i, u := range units {
		q.Unit, q.Experiments, q.Trace = u, []string{key}, &experiment.Trace{}
		answer, err := s.ask(r.Context(), q)
		if err != nil {
			return err
		}
		d := answer.Decisions[0]
		if d.Reason == experiment.ReasonUnknownExperiment {
			return experiment.ErrNotFound
		}
		if i == 0 || d.Reason != experiment.ReasonWrongUnitType {
			out = explanation{unitJSON{u.Type, sent.ID(u.ID)}, q.Trace.Findings, newDecisionJSON(d)}
		}
		if d.Reason != experiment.ReasonWrongUnitType {
			break
		}
	}
	for _, warning := range slices.Backward(left.Warnings()) {
		out.Steps = slices.Insert(out.Steps, 0, experiment.Finding{Check: "request", Found: warning})
	}
	return problem.WriteJSON(w, http.StatusOK, out)
}

// explainRequest reads the question: from the body, or as a link has it.
func explainRequest(w http.ResponseWriter, r *http.Request) (req treatmentsRequest, err error) {
	if r.Method == http.MethodPost {
		err = problem.Decode(w, r, maxBody, &req)
		return req, err
	}
	q := r.URL.Query()
	req.Unit = unitJSON{Type: q.Get("type"), ID: sent.ID(q.Get("id"))}
	if text := q.Get("attributes"); text != "" && json.Unmarshal([]byte(text), &req.Attributes) != nil {
		return req, invalid("attributes", `must be a JSON object, such as {"country": "DE"}`)
	}
	return req, nil
}
