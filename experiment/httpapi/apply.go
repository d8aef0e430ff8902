package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/promotion"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/applyplan"
	"github.com/xpd-platform/xpd/internal/route"
)

// ChangeSet is a transaction in which several changes of the definitions take effect together.
type ChangeSet struct {
	Store interface { //nolint:interfacebloat // A set can change every kind of definition.
		Layers
		Experiments
		Past
		Targets
		SharedMetrics
		Review(ctx context.Context, key string) (experiment.Review, error)
	}
	Flags Flags

	Transaction interface {
		promotion.Histories
		applyRecords
		ReadCluster(ctx context.Context) (applyplan.Cluster, error)
		Attempt(ctx context.Context, fn func() (keep bool, err error)) error
		Assess(ctx context.Context) ([]experiment.FlagImpact, error)
	}
}

// applyRecords stores what an apply leaves for later applies.
type applyRecords interface {
	ReadRecords(ctx context.Context) ([]promotion.Record, error)
	WriteRecords(ctx context.Context, records []promotion.Record) error
	ClosePending(ctx context.Context, kind, key string, id int64) error
	FindReceipt(ctx context.Context, id uuid.UUID) (result wire.ApplyResult, found bool, err error)
	SaveReceipt(ctx context.Context, id uuid.UUID, result wire.ApplyResult) error
}

const (
	applyPath     = "/v1/apply"
	maxApplyBytes = 16 << 20
	applyTimeout  = 40 * time.Second // below the timeout of the Go client's slow calls

	maxStepsDuration = 35 * time.Second
)

func (s *server) listApplyRoutes() []route.Route {
	return withDeadline(applyTimeout, withNote(s.Logger, []route.Route{{
		Pattern: "POST " + applyPath, ID: "applyDefinitions", Summary: "Apply a set of definitions as one change",
		Description: "Each step needs the role of its own route. A refused step leaves everything unchanged. " +
			"A step that needs approval is stored as a proposal or a change request.",
		Access:  route.Roles(access.RoleExperimenter, access.RoleViewer),
		Handler: route.Decoding[wire.ApplyRequest](s.applyDefinitions), MaxBody: maxApplyBytes, Params: append(changeParams(), acceptBiasParam()),
	}}))
}

func (s *server) applyDefinitions(r *route.Request) (wire.ApplyResult, error) {
	var in applyInput
	if err := r.Decode(&in); err != nil {
		return wire.ApplyResult{}, err
	}
	request, err := in.parse()
	if err != nil {
		return wire.ApplyResult{}, err
	}
	id, err := uuid.Parse(cmp.Or(in.ID, uuid.NewString()))
	if err != nil {
		return wire.ApplyResult{}, invalid("id", "must be a UUID")
	}
	var a *applier
	err = s.ChangeTogether(r.Context(), func(ctx context.Context, set ChangeSet) error {
		a = newApplier(s, set, request)
		return a.apply(ctx, id)
	})
	if err != nil {
		return wire.ApplyResult{}, err
	}
	if !experiment.NoteOf(r.Context()).DryRun {
		for _, key := range a.stopped {
			s.recordVerdicts(r.Context(), key)
		}
	}
	return a.result, nil
}

// applyInput is a wire.ApplyRequest whose flags and experiments are parsed as on their own routes.
type applyInput struct {
	wire.ApplyRequest

	Flags       []flagInput `json:"flags"`
	Experiments []struct {
		experiment.DefinitionInput

		State string `json:"state"`
	} `json:"experiments"`
}

// parse returns a request whose objects are valid by themselves, and distinct.
func (in applyInput) parse() (wire.ApplyRequest, error) {
	out, c := in.ApplyRequest, objectChecker{seen: map[string]bool{}}
	if !slices.Contains([]promotion.Side{"", promotion.PreferFile, promotion.PreferCluster}, promotion.Side(in.Prefer)) {
		return out, invalid("prefer", "must be file or cluster")
	}
	for i, d := range out.Domains {
		if d.Parent == "" && d.Key != experiment.EveryoneDomain {
			out.Domains[i].Parent = experiment.EveryoneDomain
		}
		c.check(applyplan.KindDomain, i, d.Key, out.Domains[i].Validate())
	}
	for i, g := range out.Segments {
		c.check(applyplan.KindSegment, i, g.Key, g.Validate())
	}
	for i, l := range out.Layers {
		c.check(applyplan.KindLayer, i, l.Key, experiment.Layer{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain}.Validate())
	}
	for i, m := range out.Metrics {
		c.check(applyplan.KindMetric, i, m.Key, m.Validate())
	}
	for i, f := range in.Flags {
		d, err := f.toDefinition()
		d = d.Normalize()
		c.check(applyplan.KindFlag, i, d.Key, cmp.Or(err, d.Validate()))
		out.Flags = append(out.Flags, d)
	}
	for i, e := range in.Experiments {
		var declared wire.DeclaredExperiment
		var err error
		if declared.Definition, err = e.Parse(); err == nil && e.State != "" {
			declared.State, err = experiment.ParseState(e.State)
		}
		c.check(applyplan.KindExperiment, i, e.Key, err)
		out.Experiments = append(out.Experiments, declared)
	}
	return out, c.err
}

// objectChecker keeps the first error of a set's objects.
type objectChecker struct {
	seen map[string]bool
	err  error
}

// check records err, the result of validating an object, or else an error if the object is a duplicate.
func (c *objectChecker) check(kind string, index int, key string, err error) {
	if err == nil && c.seen[kind+" "+key] {
		err = invalid("key", "the %s %s is declared twice", kind, key)
	}
	c.seen[kind+" "+key] = true
	if err != nil && c.err == nil {
		c.err = prefixField(fmt.Sprintf("%ss[%d].", kind, index), err)
	}
}
