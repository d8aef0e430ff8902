package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/problem"
)

// maxIDs limits the additional units of one user in a request.
const maxIDs = 8

// Decider is an optional interface of Assigner that takes a full assignment request (experiment.Question) and returns
// the decisions and parameters (experiment.Answer). Without Decider, attributes are ignored.
type Decider interface {
	Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error)
}

// treatmentsInput is the request body documented as wire.TreatmentsRequest. An invalid attribute causes only a warning.
type treatmentsInput struct {
	Unit        unitInput                  `json:"unit"`
	Units       []unitInput                `json:"units"` // other units of the same user, each of a different type
	Attributes  map[string]json.RawMessage `json:"attributes"`
	Previews    []string                   `json:"previews"`
	Experiments []string                   `json:"experiments"` // the default is all experiments for the unit types
	Flags       []string                   `json:"flags"`
}

func (s *server) getTreatments(w http.ResponseWriter, r *http.Request) error {
	var req treatmentsInput
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	strict, err := boolParam(r, "strict")
	if err != nil {
		return err
	}
	ctx, setTimingHeader := startServerTiming(w, r)
	resp, err := s.resolveTreatments(ctx, req, strict)
	setTimingHeader()
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, adaptToClient(w, r, resp))
}

// resolveTreatments handles one request for treatments. If strict is true, a warning fails the request.
func (s *server) resolveTreatments(ctx context.Context, req treatmentsInput, strict bool) (*wire.TreatmentsResponse, error) {
	units, q, err := req.toAssignmentRequest()
	if err != nil {
		return nil, err
	}
	if err := checkSigned(ctx, units...); err != nil {
		return nil, err
	}
	var dropped clientinput.DroppedFields
	q.Attributes, dropped = clientinput.Attributes(req.Attributes)
	warns := dropped.Warnings()
	for _, u := range units {
		warns = append(warns, s.unitWarnings(u)...)
	}
	if strict && len(warns) > 0 { // Fail before anything is stored.
		return nil, warningToError(warns[0])
	}
	result, err := s.decideForUnits(ctx, units, q)
	if err != nil {
		return nil, err
	}
	resp := wire.TreatmentsResponse{Unit: req.Unit.echo(), Treatments: make([]wire.Decision, len(result.Decisions)), Values: result.Values, Flags: result.Flags}
	resp.Unavailable, resp.Warnings = result.Unavailable, slices.Concat(result.Warnings, warns)
	if strict && len(resp.Warnings) > 0 {
		return nil, warningToError(resp.Warnings[0])
	}
	for _, u := range req.Units {
		resp.Units = append(resp.Units, u.echo())
	}
	for i, d := range result.Decisions {
		resp.Treatments[i] = encodeDecision(d)
	}
	return &resp, nil
}

func encodeDecision(d experiment.Decision) wire.Decision {
	return wire.Decision{
		Experiment: d.Experiment, Treatment: d.Treatment, Values: d.Values,
		Reason: d.Reason, Detail: d.Detail, Run: d.Run, Version: d.Version, ExposureEpoch: d.ExposureEpoch,
	}
}

// toAssignmentRequest returns the request's units and the assignment request to evaluate for each, without attributes.
func (in treatmentsInput) toAssignmentRequest() (units []experiment.Unit, q experiment.Question, err error) {
	if units, err = in.parseUnits(); err != nil {
		return nil, q, err
	}
	if len(in.Experiments) > maxKeys {
		return nil, q, invalid("experiments", "must have at most %d entries, but has %d", maxKeys, len(in.Experiments))
	}
	if len(in.Flags) > maxKeys {
		return nil, q, invalid("flags", "must have at most %d entries, but has %d", maxKeys, len(in.Flags))
	}
	if in.Flags != nil && in.Experiments == nil { // Even an empty list of flags must not enroll the unit in all experiments.
		in.Experiments = []string{}
	}
	if len(in.Attributes) > clientinput.MaxAttributes {
		return nil, q, invalid("attributes", "must have at most %d entries, but has %d", clientinput.MaxAttributes, len(in.Attributes))
	}
	return units, experiment.Question{Experiments: in.Experiments, Flags: in.Flags, Previews: in.Previews}, nil
}

// parseUnits returns all units of the user in the request.
func (in treatmentsInput) parseUnits() ([]experiment.Unit, error) {
	unit, err := in.Unit.toUnit()
	if err != nil {
		return nil, err
	}
	if len(in.Units) > maxIDs {
		return nil, invalid("units", "must have at most %d entries, but has %d", maxIDs, len(in.Units))
	}
	units := []experiment.Unit{unit}
	for i, raw := range in.Units {
		field := fmt.Sprintf("units[%d]", i)
		u, err := raw.toUnit()
		if err != nil {
			return nil, renameUnitField(field, err)
		}
		if slices.ContainsFunc(units, func(o experiment.Unit) bool { return o.Type == u.Type }) {
			return nil, invalid(field+".type", "is given twice: a request can have only one unit of the type %q", u.Type)
		}
		units = append(units, u)
	}
	return units, nil
}

// decideForUnits evaluates q for each unit of a user and merges the results, because each experiment has one unit type.
func (s *server) decideForUnits(ctx context.Context, units []experiment.Unit, q experiment.Question) (experiment.Answer, error) {
	var merged experiment.Answer
	for i, u := range units {
		q.Unit = u
		a, err := s.decideForUnit(ctx, q)
		if err != nil {
			return merged, err
		}
		if i == 0 {
			merged = a
			continue
		}
		merged.Merge(a, q.Experiments == nil)
	}
	return merged, nil
}

func (s *server) decideForUnit(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if d, ok := s.Assigner.(Decider); ok {
		return d.Decide(ctx, q)
	}
	decisions, err := s.Assigner.Treatments(ctx, q.Unit, q.Experiments)
	return experiment.Answer{Decisions: decisions, Values: map[string]experiment.Value{}}, err
}
