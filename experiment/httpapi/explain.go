package httpapi

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

// explain traces the decision for the unit in the request whose type matches the experiment.
func (s *server) explain(r *route.Request, key string) (wire.Explanation, error) {
	req, err := readExplainRequest(r)
	if err != nil {
		return wire.Explanation{}, err
	}
	if len(req.Experiments) > 0 && (len(req.Experiments) > 1 || req.Experiments[0] != key) {
		return wire.Explanation{}, invalid("experiments", "must be omitted, because the path already names the experiment")
	}
	units, q, err := req.toAssignmentRequest()
	if err != nil {
		return wire.Explanation{}, err
	}
	var dropped clientinput.DroppedFields
	q.Attributes, dropped = clientinput.Attributes(req.Attributes)
	var out wire.Explanation
	for i, u := range units {
		q.Unit, q.Experiments, q.Trace = u, []string{key}, &experiment.Trace{}
		result, err := s.decideForUnit(r.Context(), q)
		if err != nil {
			return wire.Explanation{}, err
		}
		d := result.Decisions[0]
		if d.Reason == experiment.ReasonUnknownExperiment {
			return wire.Explanation{}, experiment.ErrNotFound
		}
		if i == 0 || d.Reason != experiment.ReasonWrongUnitType {
			out = wire.Explanation{Unit: wire.Unit(u), Steps: q.Trace.Findings, Decision: encodeDecision(d)}
		}
		if d.Reason != experiment.ReasonWrongUnitType {
			break
		}
	}
	for _, warning := range slices.Backward(dropped.Warnings()) {
		out.Steps = slices.Insert(out.Steps, 0, experiment.Finding{Check: "request", Found: warning})
	}
	return out, nil
}

// readExplainRequest reads the request from the body of a POST or from the query of a GET.
func readExplainRequest(r *route.Request) (req treatmentsInput, err error) {
	if r.Method == http.MethodPost {
		err = r.Decode(&req)
		return req, err
	}
	q := r.URL.Query()
	req.Unit = unitInput{Type: q.Get("type"), ID: clientinput.ID(q.Get("id"))}
	if text := q.Get("attributes"); text != "" && json.Unmarshal([]byte(text), &req.Attributes) != nil {
		return req, invalid("attributes", `must be a JSON object, such as {"country": "DE"}`)
	}
	return req, nil
}
