package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/internal/promotion"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/applyplan"
	"github.com/xpd-platform/xpd/internal/problem"
)

// applier is one attempt to apply a set of definitions. A dry run takes the same steps, and its transaction is rolled back.
type applier struct {
	server  *server // its stores work within the transaction
	set     ChangeSet
	request wire.ApplyRequest

	cluster applyplan.Cluster // before the steps
	merged  promotion.Result
	held    []string         // the objects of which a step was left out, because it would have lifted a hold
	pending []applyplan.Step // the steps that have not taken effect
	stopped []string         // the keys of the experiments that the steps have stopped
	result  wire.ApplyResult
}

func newApplier(s *server, set ChangeSet, request wire.ApplyRequest) *applier {
	o := Options{Layers: set.Store, Experiments: set.Store, Past: set.Store, Flags: set.Flags, Now: s.Now}
	return &applier{server: &server{Options: o}, set: set, request: request}
}

func (a *applier) apply(ctx context.Context, id uuid.UUID) (err error) {
	tx := a.set.Transaction
	var isRepeated bool
	if a.result, isRepeated, err = tx.FindReceipt(ctx, id); err != nil || isRepeated {
		return err
	}
	if a.cluster, err = tx.ReadCluster(ctx); err != nil {
		return err
	}
	records, err := tx.ReadRecords(ctx)
	if err != nil {
		return err
	}
	if a.merged, err = a.mergeRequest(ctx, records); err != nil {
		return err
	}
	a.result = wire.ApplyResult{Steps: []wire.ApplyStep{}}
	setbacks, err := a.takeSteps(ctx) // Even after a conflict, because only the steps show which holds the set would lift.
	if conflicts := a.merged.Conflicts; len(conflicts) > 0 && (err == nil || findRefusal(err) != nil) {
		a.result = wire.ApplyResult{Steps: []wire.ApplyStep{}, Kept: a.merged.Kept, Conflicts: conflicts}
		return refuseConflicts(ctx, conflicts)
	}
	if a.result.Kept = a.merged.Kept; err != nil {
		return err
	}
	if err := a.withdrawAbandoned(ctx, a.merged.ListAbandoned(setbacks)); err != nil {
		return err
	}
	if err := a.summarize(ctx); err != nil || experiment.NoteOf(ctx).DryRun {
		return err
	}
	mayChange := func(kind, owner string) bool {
		return checkKindRole(ctx, kind) == nil && access.CheckOwner(ctx, "", owner) == nil
	}
	if err := tx.WriteRecords(ctx, a.merged.ListRecords(records, setbacks, mayChange)); err != nil || len(a.result.Steps) == 0 {
		return err
	}
	return tx.SaveReceipt(ctx, id, a.result)
}

// mergeRequest returns the definitions that the cluster should have, including the new layers of experiments that name no layer.
func (a *applier) mergeRequest(ctx context.Context, records []promotion.Record) (promotion.Result, error) {
	placed, newLayers, err := applyplan.PlaceExperiments(a.cluster, a.request.DefinitionSet)
	if err != nil {
		return promotion.Result{}, describeFailure("", err)
	}
	in := promotion.Input{ApplyRequest: a.request, Cluster: a.cluster, Records: records, Histories: a.set.Transaction, Now: a.server.Now()}
	in.Experiments = placed
	merged, err := promotion.MergeSet(ctx, in)
	isUnused := func(l wire.LayerDefinition) bool { // The merge omits an experiment that stays deleted.
		return !slices.ContainsFunc(merged.Set.Experiments, func(e wire.DeclaredExperiment) bool { return e.Layer == l.Key })
	}
	merged.Set.Layers = slices.Concat(merged.Set.Layers, slices.DeleteFunc(newLayers, isUnused))
	return merged, err
}

// takeSteps adds the steps to the result, and returns the setbacks by object. It refuses a set that would run into the request's timeout,
// because clients would repeat such a request.
func (a *applier) takeSteps(ctx context.Context) (map[string]promotion.Setback, error) {
	steps, err := applyplan.Plan(a.cluster, a.merged.Set)
	if err != nil {
		return nil, describeFailure("", err)
	}
	start, setbacks := time.Now(), map[string]promotion.Setback{}
	for i, step := range steps {
		if time.Since(start) > maxStepsDuration {
			return nil, problem.WrapInvalid(fmt.Errorf("nothing was changed, because only %d of the %d steps fit into %s: apply fewer files at a time",
				i, len(steps), maxStepsDuration))
		}
		taken, err := a.respectHolds(ctx, step)
		if err == nil && taken.Outcome == "" {
			continue
		}
		if err == nil && a.request.IsMerged(step.Object()) {
			err = checkBiasAccepted(ctx, taken.Impact)
		}
		if err != nil {
			return nil, describeFailure(step.What(), err)
		}
		taken.Warnings = append(a.warnAboutReplaced(step), taken.Warnings...)
		a.result.Steps = append(a.result.Steps, taken)
		if _, hasSetback := setbacks[step.Object()]; hasSetback || taken.Outcome == wire.StepApplied {
			continue
		}
		setback := promotion.Setback{IsTransition: step.IsTransition(), IsWaiting: taken.Outcome == wire.StepWaiting}
		if setback.IsWaiting {
			if setback.ID, err = a.set.Transaction.FindPending(ctx, step.Kind, step.Key); err != nil {
				return nil, err
			}
		}
		setbacks[step.Object()] = setback
	}
	return setbacks, nil
}

// checkBiasAccepted refuses a change that biases an experiment through one of its flags. The author of a promoted change has not seen the
// experiments of this cluster.
func checkBiasAccepted(ctx context.Context, i experiment.Impact) error {
	for _, f := range i.Flags {
		if len(f.Biases) > 0 && !experiment.NoteOf(ctx).AcceptBias {
			return flagBiasError(f.Biases[0])
		}
	}
	return nil
}

// flagBiasError is the key of the experiment that a change of a flag would bias.
type flagBiasError string

func (e flagBiasError) Error() string {
	return "the change biases the experiment " + string(e) + ", because " + impact.BiasReason + ". To make the change anyway, set accept_bias=1"
}

// Problem implements problem.Classified.
func (e flagBiasError) Problem() (slug, detail, field string) { return "bias", e.Error(), "" }

// withdrawAbandoned ends the proposals and change requests of earlier applies that the steps have left open, although the files no longer
// ask for them. An approval would otherwise make a change that no file has.
func (a *applier) withdrawAbandoned(ctx context.Context, records []promotion.Record) error {
	note := experiment.NoteOf(ctx)
	ctx = experiment.WithNote(ctx, experiment.Note{Author: note.Author, Reason: "the applied files no longer have this change"})
	for _, r := range records {
		kind, key := applyplan.SplitName(r.Object)
		id, err := a.set.Transaction.FindPending(ctx, kind, key)
		if err != nil {
			return err
		}
		if id != r.WaitingID {
			continue
		}
		what := "withdraw the waiting change of " + r.Object
		if err = checkKindRole(ctx, kind); err == nil {
			err = a.set.Transaction.ClosePending(ctx, kind, key, id)
		}
		if err != nil {
			return describeFailure(what, err)
		}
		a.result.Steps = append(a.result.Steps, wire.ApplyStep{What: what, Outcome: wire.StepApplied})
	}
	return nil
}

// refuseConflicts returns nil for a dry run, whose result lists the conflicts.
func refuseConflicts(ctx context.Context, conflicts []wire.Divergence) error {
	if experiment.NoteOf(ctx).DryRun {
		return nil
	}
	return kindMergeConflict.problem(fmt.Sprintf("nothing was changed, because the definitions conflict with changes in this cluster: %s: %s. "+
		"A dry run lists all conflicts (%d). To resolve them, set prefer to file or cluster", conflicts[0].Object, conflicts[0].Describe(), len(conflicts)))
}

// warnAboutReplaced returns a warning for each change of the cluster that the object's first step replaces.
func (a *applier) warnAboutReplaced(step applyplan.Step) (out []string) {
	advice := wire.MergeAdvice
	if a.request.IsMerged(step.Object()) {
		advice = ""
	}
	for _, d := range a.merged.Replaced[step.Object()] {
		out = append(out, "replaces: "+d.Describe()+advice)
	}
	delete(a.merged.Replaced, step.Object())
	return out
}

// summarize sets the impact and the digest of the result. It returns a problem if the request expects another digest.
func (a *applier) summarize(ctx context.Context) error {
	flags, err := a.set.Transaction.Assess(ctx)
	if err != nil {
		return err
	}
	// Warnings are left out, because they contain the numbers of units and of change requests.
	effects := []any{a.result.Kept}
	biases := map[string][]string{}
	for _, step := range a.result.Steps {
		effects = append(effects, step.What, step.Changes, step.Outcome, step.Impact.Flags)
		for _, f := range step.Impact.Flags {
			if step.Outcome == wire.StepApplied {
				biases[f.Flag] = append(biases[f.Flag], f.Biases...)
			}
		}
	}
	for i, f := range flags { // Only a single step shows whether a rule or the start of an experiment moves the units.
		flags[i].Biases = slices.Compact(slices.Sorted(slices.Values(biases[f.Flag])))
	}
	text, err := json.Marshal(append(effects, flags))
	if err != nil {
		return err
	}
	a.result.Impact.Flags, a.result.Digest = flags, fmt.Sprintf("%x", sha256.Sum256(text))
	if a.request.Expect != "" && a.request.Expect != a.result.Digest {
		return &problem.Problem{Kind: problem.StaleETag(), Detail: "nothing was changed, because the cluster has changed since the preview: " +
			"preview the definitions again"}
	}
	return nil
}

// respectHolds is attemptStep, but leaves out the changes that would lift a hold, unless the file is preferred. The result is empty if
// nothing remains of the step.
func (a *applier) respectHolds(ctx context.Context, step applyplan.Step) (wire.ApplyStep, error) {
	if slices.Contains(a.held, step.Object()) && step.IsTransition() { // The transition may need the change that was left out.
		return wire.ApplyStep{}, nil
	}
	taken, lifted, err := a.attemptStep(ctx, step)
	if err != nil || len(lifted) == 0 {
		return taken, err
	}
	if a.merged.AddLifted(step.Object(), lifted); taken.Outcome != "" {
		return taken, nil
	}
	a.held = append(a.held, step.Object())
	if rest, remains := promotion.KeepValues(step, a.cluster); remains {
		taken, _, err = a.attemptStep(ctx, rest)
	}
	return taken, err
}

// attemptStep takes a step, unless the step has to wait for a pending step. It also returns the holds that a merged step lifts. Unless the
// file is preferred, such a step is undone, and has an empty result.
func (a *applier) attemptStep(ctx context.Context, step applyplan.Step) (out wire.ApplyStep, lifted []impact.Hold, _ error) {
	if err := checkKindRole(ctx, step.Kind); err != nil {
		return out, nil, err
	}
	var merged promotion.MergedStep
	if a.request.IsMerged(step.Object()) {
		ctx = promotion.WithMergedStep(ctx, &merged)
	}
	err := a.set.Transaction.Attempt(ctx, func() (keep bool, err error) {
		out, err = a.takeStep(ctx, step)
		if reason := a.explainDeferral(step, out.Outcome, err); reason != "" {
			out = wire.ApplyStep{What: out.What, Changes: out.Changes, Outcome: wire.StepDeferred, Warnings: []string{"approval: " + reason}}
			return false, nil
		}
		if lifted = merged.Lifted; err == nil && len(lifted) > 0 && a.request.Prefer == "" {
			var id int64
			id, err = a.set.Transaction.FindPending(ctx, step.Kind, step.Key)
			a.merged.CheckPending(step.Object(), id)
		}
		if len(lifted) > 0 && a.merged.FindPreference(step.Object()) != promotion.PreferFile {
			out = wire.ApplyStep{}
		}
		return out.Outcome != "", err
	})
	if out.Outcome == "" {
		return out, lifted, err
	}
	if t, _ := step.Write.(experiment.Transition); out.Outcome != wire.StepApplied {
		a.pending = append(a.pending, step)
	} else if t.Step.To == experiment.StateStopped {
		a.stopped = append(a.stopped, step.Key)
	}
	return out, lifted, err
}

// explainDeferral returns why a step with the given outcome or error has to wait, or "" if the outcome or the error stands.
func (a *applier) explainDeferral(step applyplan.Step, outcome string, err error) string {
	refusal := findRefusal(err)
	waitsFor := func(earlier applyplan.Step) bool {
		return step.WaitsFor(earlier, err == nil && outcome == wire.StepWaiting)
	}
	editsObject := func(earlier wire.ApplyStep) bool { return strings.HasSuffix(earlier.What, " "+step.Object()) }
	switch {
	case err != nil && (refusal == nil || refusal.Kind.Slug == "bias"):
		return ""
	case slices.ContainsFunc(a.pending, waitsFor):
		return "the step depends on a change that is waiting for approval"
	case err != nil && refusal.Kind.Slug == "second-person" && slices.ContainsFunc(a.result.Steps, editsObject):
		return refusal.Detail // Nobody can approve the experiment's version unless the earlier step stores it.
	}
	return ""
}

// takeStep makes the step's change, or stores the change for approval.
func (a *applier) takeStep(ctx context.Context, step applyplan.Step) (wire.ApplyStep, error) {
	out := wire.ApplyStep{What: step.What(), Changes: step.Changes, Outcome: wire.StepApplied}
	note := experiment.NoteOf(ctx)
	isDryRun := note.DryRun
	_, isDefinition := step.Write.(experiment.Definition)
	note.DryRun, note.Impact, note.AcceptBias = false, new(experiment.Impact), note.AcceptBias && isDefinition && step.Version != 0
	ctx = experiment.WithNote(ctx, note)
	warnings, err := a.write(ctx, step)
	if refusal := findRefusal(err); refusal != nil && refusal.Field == "change_request" {
		if warnings, err = warnAboutImpact(ctx, false), nil; !isDryRun { // The number of a dry run's request is never used.
			warnings = append(warnings, refusal.Detail)
		}
	}
	if i := impactOf(ctx); i != nil {
		out.Impact = *i
	}
	if out.Impact.ApprovalDomain != "" {
		out.Outcome = wire.StepWaiting
	}
	out.Warnings = step.AddWarnings(warnings)
	return out, err
}

// write calls the store as the route of the step's change does, and returns the same warnings.
func (a *applier) write(ctx context.Context, step applyplan.Step) (warnings []string, err error) {
	store := a.set.Store
	switch write := step.Write.(type) {
	case experiment.Domain:
		_, err = store.PutDomain(ctx, write, step.Version)
		if i := slices.IndexFunc(a.cluster.Domains, func(d experiment.Domain) bool { return d.Key == write.Key }); i >= 0 {
			warnings = warnAboutRemovedSettings(a.cluster.Domains[i], write)
		}
	case experiment.Segment:
		_, err = store.PutSegment(ctx, write, step.Version)
	case experiment.Layer:
		_, err = store.CreateLayer(ctx, write)
	case experiment.SharedMetric:
		_, err = store.PutSharedMetric(ctx, write, step.Version)
	case experiment.FlagDefinition:
		var f experiment.FlagStatus
		f, err = a.set.Flags.Put(ctx, write, step.Version)
		warnings = slices.Concat(f.Warnings, warnAboutFlagImpact(experiment.NoteOf(ctx).Impact), warnAboutSwitchedOff(f))
	default:
		return a.writeExperiment(ctx, step)
	}
	return warnings, err
}

func (a *applier) writeExperiment(ctx context.Context, step applyplan.Step) (_ []string, err error) {
	store := a.set.Store
	var previous, e experiment.Experiment
	var review experiment.Review
	switch d, isDefinition := step.Write.(experiment.Definition); {
	case !isDefinition:
		t, _ := step.Write.(experiment.Transition)
		e, err = store.MoveExperiment(ctx, step.Key, t.Step.To, 0)
	case step.Version == 0:
		e, err = store.CreateExperiment(ctx, d)
	default:
		if previous, err = store.Experiment(ctx, step.Key); err == nil {
			review, err = store.Review(ctx, step.Key)
		}
		if err == nil {
			e, err = store.ReviseExperiment(ctx, d, step.Version)
		}
	}
	if err != nil {
		return nil, err
	}
	warnings := a.server.warnAboutExperiment(ctx, e)
	if previous.Key != "" {
		changes, _ := a.server.compareVersions(ctx, previous, e, false)
		warnings = append(warnings, warnAboutChanges(changes)...)
	}
	if review.Domain != "" && !review.Waits && len(review.Agreements) > 0 {
		if review, err = store.Review(ctx, step.Key); review.Waits {
			warnings = append(warnings, "approval: the change ends the experiment's approval, so ask a colleague to approve the new version")
		}
	}
	return warnings, err
}

// checkKindRole returns an error if the caller's roles allow no change of the given kind of object. The store checks the owner.
func checkKindRole(ctx context.Context, kind string) error {
	roles := []access.Role{access.RoleExperimenter}
	if kind == applyplan.KindLayer || kind == applyplan.KindFlag || kind == applyplan.KindExperiment {
		roles = append(roles, access.RoleOwner)
	}
	if caller, _ := access.PrincipalOf(ctx); caller.Name != "" && !access.Has(caller.Roles, roles...) {
		return access.Denied("%s may not change %ss: ask a user with the role experimenter", caller.Name, kind)
	}
	return nil
}

// findRefusal returns the problem of an error that a repetition would not resolve, or nil.
func findRefusal(err error) *problem.Problem {
	p, ok := errors.AsType[*problem.Problem](err)
	if !ok {
		p = problem.Classify(err)
	}
	if p == nil || p.Kind.Status >= http.StatusInternalServerError {
		return nil
	}
	return p
}

// describeFailure adds the step to the refusal in err. what is empty for an error of the planner, which is always a refusal.
func describeFailure(what string, err error) error {
	p := findRefusal(err)
	switch {
	case what == "" && p == nil:
		return problem.WrapInvalid(err)
	case what == "":
		return &problem.Problem{Kind: p.Kind, Detail: err.Error()}
	case p == nil:
		return fmt.Errorf("%s: %w", what, err)
	}
	detail := strings.TrimPrefix(p.Field+": "+p.Detail, ": ")
	return &problem.Problem{Kind: p.Kind, Detail: "nothing was changed, because this step would fail: " + what + ": " + detail}
}
