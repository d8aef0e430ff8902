package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/route"
)

// Flags stores feature flags. Every method except List and Put returns experiment.ErrNotFound for an unknown key. Put returns
// experiment.ErrConflict unless version is the current version or 0.
type Flags interface {
	List(ctx context.Context, staleDays int) (experiment.FlagList, error)
	Get(ctx context.Context, key string) (experiment.FlagStatus, error)
	Put(ctx context.Context, d experiment.FlagDefinition, version int64) (experiment.FlagStatus, error)
	SetKillSwitch(ctx context.Context, key string, off bool) (experiment.FlagStatus, error)
	Delete(ctx context.Context, key string, force bool) error
}

// FlagProposals applies or discards the proposed changes of flags that require approval.
type FlagProposals interface {
	Approve(ctx context.Context, key string, id int64) (experiment.FlagStatus, error)
	Reject(ctx context.Context, key string) error
}

const maxStaleDays = 3650

func (s *server) listFlagRoutes() []route.Route {
	return withDeadline(s.Timeout, withNote(s.Logger, []route.Route{{
		Pattern: "GET /v1/flags", ID: "listFlags", Summary: "List feature flags, and find stale flags and shipped experiments",
		Access: route.Experiments(), Handler: route.NoBody(s.listFlags),
		Params: []route.Param{route.Query[int]("stale_days", "The number of days after which a flag or an experiment is stale. The default is 30.")},
	}, {
		Pattern: "GET /v1/flags/{key}", ID: "getFlag", Summary: "Get a feature flag",
		Access: route.Experiments(), Handler: route.NoBody(withFlagETag(s.getFlag)), Responses: describeETag(),
	}, {
		Pattern: "PUT /v1/flags/{key}", ID: "putFlag", Summary: "Create a feature flag, or replace its whole definition",
		Description: "A change that needs approval is stored as a proposal, and the response has a warning. The kill switch stays unchanged.",
		Access:      route.Experiments(), Handler: route.Decoding[experiment.FlagDefinition](withFlagETag(s.putFlag)),
		Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "DELETE /v1/flags/{key}", ID: "deleteFlag", Summary: "Delete an unused feature flag",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.deleteFlag)),
		Params: changeParams(route.Query[bool]("force", "Delete the flag although an application evaluated it in the last 7 days."), ifMatchParam()),
	}, {
		Pattern: "POST /v1/flags/{key}/switch-off", ID: "switchFlagOff", Summary: "Activate a flag's kill switch, so that every unit gets the default value",
		Access: route.Experiments(), Handler: route.NoBody(withFlagETag(s.switchFlagOff)), Params: changeParams(), Responses: describeETag(),
	}, {
		Pattern: "POST /v1/flags/{key}/switch-on", ID: "switchFlagOn", Summary: "Release a flag's kill switch",
		Description: "A release that needs approval is stored as a change request, and the response has the status 409.",
		Access:      route.Experiments(), Handler: route.NoBody(withFlagETag(s.switchFlagOn)), Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "POST /v1/flags/{key}/approve", ID: "approveFlagProposal", Summary: "Approve and apply the proposed change of a flag",
		Access: route.Experiments(), Handler: route.Decoding[wire.FlagApproval](withFlagETag(s.approveFlag)), Params: changeParams(), Responses: describeETag(),
	}, {
		Pattern: "DELETE /v1/flags/{key}/proposal", ID: "rejectFlagProposal", Summary: "Reject or withdraw the proposed change of a flag",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.rejectFlag)), Params: changeParams(),
	}, {
		Pattern: "POST /v1/explain/flags", ID: "explainFlags", Summary: "Explain a unit's values of the named flags, or of all flags",
		Access: route.Roles(access.RoleExperimenter), Handler: route.Decoding[wire.TreatmentsRequest](s.explainFlags),
	}, {
		Pattern: "POST /v1/experiments/{key}/ship", ID: "shipToFlags", Summary: "Stop an experiment, and roll a treatment out through its flags",
		Access: route.Experiments(), Handler: route.Decoding[wire.ShipRequest](withKey(s.shipToFlags)),
		Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}}))
}

// withFlagETag passes the path parameter key to serve, and sets the ETag of the resulting flag and the impact of the change.
func withFlagETag(serve func(*route.Request, string) (experiment.FlagStatus, error)) func(*route.Request) (experiment.FlagStatus, error) {
	return withKey(func(r *route.Request, key string) (experiment.FlagStatus, error) {
		f, err := serve(r, key)
		if f.Impact = impactOf(r.Context()); f.Impact != nil {
			f.Warnings = append(f.Warnings, warnAboutFlagImpact(f.Impact)...)
		}
		if err == nil && f.Version != 0 {
			setStoredETag(r, f.Version)
		}
		return f, err
	})
}

func (s *server) listFlags(r *route.Request) (_ experiment.FlagList, err error) {
	days := experiment.DefaultStaleDays
	if text := r.URL.Query().Get("stale_days"); text != "" {
		if days, err = strconv.Atoi(text); err != nil || days < 0 || days > maxStaleDays {
			return experiment.FlagList{}, invalid("stale_days", "must be a whole number between 0 and %d", maxStaleDays)
		}
	}
	return s.Flags.List(r.Context(), days)
}

func (s *server) getFlag(r *route.Request, key string) (experiment.FlagStatus, error) {
	return s.Flags.Get(r.Context(), key)
}

// flagInput is a flag whose rules may have the value null. Earlier Go clients send null for the position of an experiment.
type flagInput struct {
	experiment.FlagStatus

	Rules []struct {
		experiment.FlagRule
		rolloutInput // Its fields hide those of FlagRule.Rollout.

		Value *experiment.Value `json:"value"`
	} `json:"rules"`
}

func (in flagInput) toDefinition() (_ experiment.FlagDefinition, err error) {
	d := in.FlagDefinition
	for i, r := range in.Rules {
		rule := r.FlagRule
		if r.Value != nil {
			rule.Value = *r.Value
		}
		if rule.IsExperiment() && string(r.Percent) == "null" { // A position has no percentage.
			r.Percent = nil
		}
		if rule.Rollout, err = r.toRollout(fmt.Sprintf("rules[%d].", i)); err != nil {
			return d, err
		}
		d.Rules = append(d.Rules, rule)
	}
	return d, nil
}

// putFlag accepts a flag as the API returned it, and ignores the read-only fields.
func (s *server) putFlag(r *route.Request, _ string) (experiment.FlagStatus, error) {
	var in flagInput
	version, err := readKeyedBody(r, &in, &in.Key)
	if err != nil {
		return experiment.FlagStatus{}, err
	}
	d, err := in.toDefinition()
	if err != nil {
		return experiment.FlagStatus{}, err
	}
	f, err := s.Flags.Put(r.Context(), d, version)
	if in.SwitchedOff && !f.SwitchedOff {
		f.Warnings = append(f.Warnings, "switched_off: this field is read-only, and the flag is on: use switch-off to activate the kill switch")
	}
	f.Warnings = append(f.Warnings, warnAboutSwitchedOff(f)...)
	return f, err
}

func warnAboutSwitchedOff(f experiment.FlagStatus) []string {
	if !f.SwitchedOff {
		return nil
	}
	return []string{"switched_off: the flag is switched off, so its rules have no effect until switch-on"}
}

func (s *server) deleteFlag(r *route.Request, key string) (route.None, error) {
	force, err := boolParam(r.Request, "force")
	if err != nil {
		return route.None{}, err
	}
	ctx, err := withIfMatch(r.Request)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.Flags.Delete(ctx, key, force)
}

func (s *server) switchFlagOff(r *route.Request, key string) (experiment.FlagStatus, error) {
	return s.Flags.SetKillSwitch(r.Context(), key, true)
}

func (s *server) switchFlagOn(r *route.Request, key string) (experiment.FlagStatus, error) {
	ctx, err := withIfMatch(r.Request)
	if err != nil {
		return experiment.FlagStatus{}, err
	}
	return s.Flags.SetKillSwitch(ctx, key, false)
}

func (s *server) approveFlag(r *route.Request, key string) (experiment.FlagStatus, error) {
	var in wire.FlagApproval
	if err := r.Decode(&in); err != nil {
		return experiment.FlagStatus{}, err
	}
	return s.FlagProposals.Approve(r.Context(), key, in.Proposal)
}

func (s *server) rejectFlag(r *route.Request, key string) (route.None, error) {
	return route.None{}, s.FlagProposals.Reject(r.Context(), key)
}

// explainFlags evaluates flags without storing an assignment, and without counting the flags as being in use.
func (s *server) explainFlags(r *route.Request) (wire.FlagExplanations, error) {
	req, err := readExplainRequest(r)
	if err != nil {
		return wire.FlagExplanations{}, err
	}
	units, q, err := req.toAssignmentRequest()
	if err != nil {
		return wire.FlagExplanations{}, err
	}
	var dropped clientinput.DroppedFields
	q.Attributes, dropped = clientinput.Attributes(req.Attributes)
	if q.Trace = new(experiment.Trace); len(q.Flags) == 0 {
		q.Flags = []string{experiment.AllFlags}
	}
	a, err := s.decideForUnits(r.Context(), units, q)
	return wire.FlagExplanations{Flags: append([]experiment.FlagDecision{}, a.Flags...), Warnings: dropped.Warnings()}, err
}

// shipToFlags stops an experiment and ships a treatment with a rollout, in one transaction.
func (s *server) shipToFlags(r *route.Request, key string) (wire.Experiment, error) {
	var in struct { // documented as wire.ShipRequest
		rolloutInput

		Treatment string `json:"treatment"`
	}
	if err := r.Decode(&in); err != nil {
		return wire.Experiment{}, err
	}
	if in.Treatment == "" {
		return wire.Experiment{}, invalid("treatment", "is required")
	}
	rollout, err := in.toRollout("")
	if err != nil {
		return wire.Experiment{}, err
	}
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return wire.Experiment{}, err
	}
	previous, err := s.Experiments.Experiment(r.Context(), key)
	if err != nil {
		return wire.Experiment{}, err
	}
	step := experiment.Step{To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: in.Treatment, TestedAudience: true}, Rollout: &rollout}
	e := previous
	if version == 0 || version == previous.Version {
		e, err = s.storeStep(r.Context(), previous, step)
	} else {
		err = s.checkShipmentApplied(r.Context(), previous, step, version)
	}
	if err != nil {
		return wire.Experiment{}, err
	}
	out := s.describeChange(r, previous, e)
	if previous.Outcome.Ship == in.Treatment {
		out.Warnings = append(out.Warnings, s.warnAboutKeptRollouts(r.Context(), e, rollout)...)
	}
	return out, nil
}

// checkShipmentApplied recognizes a retry. It returns experiment.ErrConflict unless the only change of e since the given version
// was this shipment, and the flags still have its rollout.
func (s *server) checkShipmentApplied(ctx context.Context, e experiment.Experiment, step experiment.Step, version int64) error {
	if !numbering.Follows(e.Version, version) || e.Outcome != step.Outcome {
		return experiment.ErrConflict
	}
	list, err := s.Flags.List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return err
	}
	var live experiment.Definitions
	for _, f := range list.Flags {
		if f.Version != 0 {
			live.Flags = append(live.Flags, f.FeatureFlag)
		}
	}
	changed, err := live.ShipToFlags(e, e, step.Rollout)
	if len(changed) > 0 {
		return experiment.ErrConflict
	}
	return err
}

// limitFlagAudience restricts the outcome o to the tested audience if o ships a treatment of e that sets a flag.
func (s *server) limitFlagAudience(ctx context.Context, e experiment.Experiment, o experiment.Outcome) (experiment.Outcome, error) {
	if s.Flags == nil || !o.ShipsToEveryone() {
		return o, nil
	}
	list, err := s.Flags.List(ctx, experiment.DefaultStaleDays)
	for _, f := range list.Flags {
		o.TestedAudience = o.TestedAudience || f.Version != 0 && e.SetsFlag(o.Ship, []experiment.FeatureFlag{f.FeatureFlag})
	}
	return o, err
}

// warnAboutSwitchedOffFlags names the flags whose kill switch keeps e from giving treatments, and the flags in which the reverted
// experiment e keeps later rules from applying, or in which the position of e is waiting for approval.
func (s *server) warnAboutSwitchedOffFlags(ctx context.Context, e experiment.Experiment) (warnings []string) {
	if s.Flags == nil || !slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return len(t.Values) > 0 }) {
		return nil
	}
	list, _ := s.Flags.List(ctx, experiment.DefaultStaleDays) // The change has been made, so a failure only omits the warning.
	for _, f := range list.Flags {
		if f.SwitchedOff && slices.Contains(f.Experiments, e.Key) {
			warnings = append(warnings, "treatments: the flag "+f.Key+" is switched off, so no unit gets a treatment until the flag is switched on")
		}
		isPosition := func(r experiment.FlagRule) bool { return r.Experiment == e.Key }
		if p := f.Proposal; p != nil && e.State.Live() && slices.ContainsFunc(p.Definition.Rules, isPosition) && (f.Version == 0 || !slices.ContainsFunc(f.Rules, isPosition)) {
			warnings = append(warnings, "treatments: the experiment's position in the flag "+f.Key+" is only proposed, so no rule of the flag excludes users "+
				"from the experiment: have the proposal approved before the experiment starts")
		}
		if warning := f.DescribeHold(e); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// warnAboutKeptRollouts names the percentages, schedules and conditions that the flags keep when e ships its treatment again with the
// requested rollout. A retry or a script would otherwise undo a rollback.
func (s *server) warnAboutKeptRollouts(ctx context.Context, e experiment.Experiment, requested experiment.Rollout) (warnings []string) {
	if s.Flags == nil {
		return nil
	}
	list, _ := s.Flags.List(ctx, experiment.DefaultStaleDays) // The change has been made, so a failure only omits the warning.
	for _, f := range list.Flags {
		if f.Version != 0 {
			warnings = append(warnings, f.WarnAboutRepeatedShipping(e, requested, s.Now())...)
		}
	}
	return warnings
}
