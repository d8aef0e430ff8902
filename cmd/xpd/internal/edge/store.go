package edge

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/problem"
)

// store is the backend of the node's HTTP handlers on an edge. It uses local evaluation and the spool instead of a database.
type store struct {
	sdk        *local.Client
	incomplete prometheus.Counter // counts the evaluations with an unknown treatment or value
}

// Definitions implements ofrep.Store.
func (s store) Definitions(context.Context) (*experiment.Snapshot, error) {
	return s.sdk.Definitions(), nil
}

// UnitTypes returns the unit types of all layers.
func (s store) UnitTypes() []string { return s.sdk.Definitions().UnitTypes() }

// Treatments implements httpapi.Assigner.
func (s store) Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error) {
	a, err := s.Decide(ctx, experiment.Question{Unit: u, Experiments: keys})
	return a.Decisions, err
}

// Decide implements httpapi.Decider and ofrep.Store. If no node responds, it returns a partial result, because an error would open
// the caller's circuit breaker for all users.
func (s store) Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	// An empty list requests only the domains' values, but the SDK takes it to mean all experiments. No experiment has the key "".
	onlyValues := q.Experiments != nil && len(q.Experiments)+len(q.Flags) == 0
	if onlyValues {
		q.Experiments = []string{""}
	}
	for name, v := range q.Attributes {
		q.Attributes[name] = preserveFloats(v)
	}
	a, err := s.sdk.Ask(ctx, client.Question{Unit: client.Unit(q.Unit), Attributes: q.Attributes, Experiments: q.Experiments, Flags: q.Flags, Previews: q.Previews})
	if err != nil && !errors.Is(err, local.ErrEvaluatedWithoutNode) {
		return experiment.Answer{}, fromNodeError(err)
	}
	if onlyValues {
		a.Treatments = nil
	}
	if len(a.Unavailable) > 0 || slices.ContainsFunc(a.Treatments, func(t client.Treatment) bool { return t.Reason.IsUnknown() }) {
		s.incomplete.Inc()
	}
	// The handler adds the warnings about the unit and the attributes itself.
	warnings := slices.DeleteFunc(a.Warnings, func(w string) bool { return !strings.HasPrefix(w, "previews:") })
	out := experiment.Answer{
		Decisions: make([]experiment.Decision, len(a.Treatments)), Values: a.Values, Flags: a.Flags, Unavailable: a.Unavailable, Warnings: warnings,
	}
	if out.Values == nil { // Answer.Merge writes to the map.
		out.Values = map[string]experiment.Value{}
	}
	for i, t := range a.Treatments {
		out.Decisions[i] = experiment.Decision{
			Experiment: t.Experiment, Treatment: t.Treatment, Values: t.Values, Reason: t.Reason, Detail: t.Detail, Run: t.Run, Version: t.Version,
			ExposureEpoch: t.ExposureEpoch,
		}
	}
	return out, nil
}

// preserveFloats wraps each float without a fraction in an attribute. The SDK would otherwise turn 4.0 into the integer 4, as
// encoding/json does, and a targeting rule that divides the attribute would have another result than on a node.
func preserveFloats(attribute any) any {
	switch v := attribute.(type) {
	case float64:
		if v == math.Trunc(v) {
			return experiment.FloatValue(v)
		}
	case []any:
		for i := range v {
			v[i] = preserveFloats(v[i])
		}
	}
	return attribute
}

// Expose implements httpapi.Recorder. It reports every spooled exposure as confirmed, because only the database knows
// whether the unit has an assignment or an earlier exposure.
func (s store) Expose(ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest) ([]experiment.ExposureResult, error) {
	definitions := s.sdk.Definitions()
	results := make([]experiment.ExposureResult, len(requests))
	at := requests[0].At.Truncate(time.Microsecond) // The exposures of a request share one time.
	now := time.Now().Truncate(time.Microsecond)
	if at.After(now) || requests[0].Untrusted { // The cluster trusts the times that an edge sends.
		at = now
	}
	var seen []client.Treatment
	current := s.isCurrent(definitions)
	for i, r := range requests {
		results[i].Experiment = r.Experiment
		switch runID, known := definitions.Run(r.Experiment); {
		case definitions.ShowsEndedRun(r):
			results[i].Outcome = experiment.ExposureNotAssigned
		case runID != 0 || !current:
			results[i].Outcome, results[i].At = experiment.ExposureConfirmed, at
			// If the caller names no run, the SDK gets a negative value, which it uses only to skip repeated exposures.
			// With outdated definitions or an old time, the exposure may belong to another run, so it must not count as repeated.
			run := -int(runID)
			if !current || now.Sub(at) > experiment.ScheduleMargin {
				run = -int(time.Now().UnixNano())
			}
			if r.Run > 0 {
				run = r.Run
			}
			seen = append(seen, client.Treatment{Experiment: r.Experiment, Reason: experiment.ReasonAssigned, Run: run, ExposureEpoch: definitions.ExposureEpoch()})
		case known:
			results[i].Outcome = experiment.ExposureNotAssigned
		default:
			results[i].Outcome = experiment.ExposureUnknownExperiment
		}
	}
	if len(seen) == 0 {
		return results, nil
	}
	if err := s.sdk.ExposeAt(client.Unit(u), at, seen...); err != nil {
		return nil, fromSpoolError(err)
	}
	return results, fromSpoolError(s.sdk.Sync(ctx))
}

// isCurrent reports whether the lease guarantees that no experiment or run has started since the definitions were loaded.
func (s store) isCurrent(definitions *experiment.Snapshot) bool {
	status := s.sdk.Status()
	return status.Version == definitions.Version() && status.Leased && len(status.Asking) == 0
}

// exposeEvaluated spools the exposure that an OFREP evaluation implies. It does not wait for fsync, because the
// evaluation blocks a user's request.
func (s store) exposeEvaluated(u experiment.Unit, d experiment.Decision) {
	seen := client.Treatment{Experiment: d.Experiment, Reason: d.Reason, Run: d.Run, ExposureEpoch: d.ExposureEpoch}
	_ = s.sdk.Expose(client.Unit(u), seen) // The SDK logs and counts a loss.
}

// Record implements httpapi.Recorder. It reports every event as accepted, because only the database can detect duplicates.
func (s store) Record(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
	results := make([]experiment.EventResult, len(events))
	for i, e := range events {
		results[i] = experiment.EventResult{ID: e.ID, Outcome: experiment.EventAccepted}
		if err := s.sdk.Record(eventfields.Encode(e)); err != nil { // The SDK stamps an event that has no stamp.
			return nil, fromSpoolError(err) // The client repeats the whole batch, and the cluster discards the duplicates.
		}
	}
	return results, fromSpoolError(s.sdk.Sync(ctx))
}

// UnitHistory implements httpapi.Recorder. An edge does not serve its route.
func (store) UnitHistory(context.Context, experiment.Unit) (experiment.History, error) {
	return experiment.History{}, experiment.ErrNotFound
}

// Alias implements httpapi.Aliaser. A node performs the merge, after the pending assignments of both units are stored.
func (s store) Alias(ctx context.Context, from, to experiment.Unit) error {
	return fromNodeError(s.sdk.Alias(ctx, client.Unit(from), client.Unit(to)))
}

// AliasAt is Alias for a request that states the time of the sign-in.
func (s store) AliasAt(ctx context.Context, from, to experiment.Unit, at time.Time) error {
	return fromNodeError(s.sdk.AliasAt(ctx, client.Unit(from), client.Unit(to), at))
}

// QueueAlias adds a merge to the spool, for a request that does not wait for the merge.
func (s store) QueueAlias(ctx context.Context, from, to experiment.Unit, at time.Time) error {
	if err := s.sdk.QueueAliasAt(client.Unit(from), client.Unit(to), at); err != nil {
		return fromSpoolError(err)
	}
	return fromSpoolError(s.sdk.Sync(ctx))
}

// unavailableError is a temporary failure, which the API reports with status 503.
type unavailableError struct{ detail string }

func (e unavailableError) Error() string { return e.detail }

// Problem implements problem.Classified.
func (e unavailableError) Problem() (slug, detail, field string) {
	return problem.Unavailable().Slug, e.detail, ""
}

// ProblemTitle replaces the title of a node's 503, which blames the database.
func (unavailableError) ProblemTitle() string { return "The edge cannot serve the request now" }

// Is makes the OFREP handler report the error as a timeout.
func (unavailableError) Is(target error) bool { return target == context.DeadlineExceeded }

// fromNodeError converts the error of a call to a node into the edge's response. A node's verdict on the request passes through.
func fromNodeError(err error) error {
	p, refused := errors.AsType[*client.Problem](err)
	switch {
	case err == nil:
		return nil
	case refused && isTokenRefusal(p): // Status 401 would blame the caller's token.
		return unavailableError{"the cluster rejected the edge's own token: " + p.Detail}
	case refused && p.Type != "" && p.Status < http.StatusInternalServerError:
		kind := problem.Kind{Slug: strings.TrimPrefix(p.Type, "/problems/"), Title: p.Title, Status: p.Status}
		return &problem.Problem{Kind: kind, Detail: p.Detail, Field: p.Field}
	}
	return unavailableError{fmt.Sprintf("the edge needs a node for this request, and no node completed it; it is safe to retry: %v", err)}
}

func isTokenRefusal(p *client.Problem) bool {
	return p.Type == client.ProblemUnauthorized || p.Type == client.ProblemForbidden || p.Type == client.ProblemTooManyFailures
}

// fromSpoolError converts a failure to spool events, exposures or a merge into the edge's response.
func fromSpoolError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrFull):
		return unavailableError{"the edge's spool is full, because the cluster is unreachable or slow: keep the data and retry later"}
	}
	return unavailableError{fmt.Sprintf("the edge could not write to its spool: keep the data and retry later: %v", err)}
}
