package httpapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Whom is an optional interface of Targets for inspecting individual units.
type Whom interface {
	// Testers returns the units that have a forced treatment in the experiment key, newest first.
	Testers(ctx context.Context, key string, limit int) ([]experiment.Tester, error)
	// Exclusions returns the units that are excluded from reports, newest first.
	Exclusions(ctx context.Context, limit int) ([]experiment.Exclusion, error)
	// Accounts explains, for each experiment, the decision that the assignment request q would get.
	Accounts(ctx context.Context, q experiment.Question) ([]experiment.Account, error)
}

// maxListedUnits limits a list of testers or of excluded units.
const maxListedUnits = 10_000

type inspectionServer struct{ store Whom }

func listInspectionRoutes(targets Targets) []route.Route {
	inspector, ok := targets.(Whom)
	s, experimenter := inspectionServer{inspector}, route.Roles(access.RoleExperimenter)
	return disableUnless(ok, []route.Route{{
		Pattern: "GET /v1/experiments/{key}/testers", ID: "listTesters", Summary: "List the testers of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.listTesters)),
	}, {
		Pattern: "GET /v1/exclusions", ID: "listExclusions", Summary: "List the units that are excluded from reports",
		Access: experimenter, Handler: route.NoBody(s.listExclusions),
	}, {
		Pattern: "GET /v1/explain", ID: "getAccounts", Summary: "Explain all treatments of the unit in the query",
		Access: experimenter, Handler: route.NoBody(s.explain), Params: explainParams(),
	}, {
		Pattern: "POST /v1/explain", ID: "explainAll", Summary: "Explain all treatments of a unit without assigning any",
		Access: experimenter, Handler: route.Decoding[wire.TreatmentsRequest](s.explain),
	}})
}

// encodeUnitList returns the API's list of testers or excluded units (wire.UnitsApart), truncated to maxListedUnits.
func encodeUnitList[T any](items []T, encode func(T) wire.UnitApart) wire.UnitsApart {
	out := wire.UnitsApart{Units: []wire.UnitApart{}, More: len(items) > maxListedUnits}
	for _, item := range items[:min(len(items), maxListedUnits)] {
		out.Units = append(out.Units, encode(item))
	}
	return out
}

func (s inspectionServer) listTesters(r *route.Request, key string) (wire.UnitsApart, error) {
	testers, err := s.store.Testers(r.Context(), key, maxListedUnits+1)
	if err != nil {
		return wire.UnitsApart{}, err
	}
	return encodeUnitList(testers, func(t experiment.Tester) wire.UnitApart {
		return wire.UnitApart{Unit: wire.Unit(t.Unit), Treatment: t.Treatment, Since: t.Since.UTC()}
	}), nil
}

func (s inspectionServer) listExclusions(r *route.Request) (wire.UnitsApart, error) {
	exclusions, err := s.store.Exclusions(r.Context(), maxListedUnits+1)
	if err != nil {
		return wire.UnitsApart{}, err
	}
	return encodeUnitList(exclusions, func(x experiment.Exclusion) wire.UnitApart {
		return wire.UnitApart{Unit: wire.Unit(x.Unit), Reason: x.Reason, Since: x.Since.UTC()}
	}), nil
}

// explain explains the decisions of all experiments for the units in the request.
func (s inspectionServer) explain(r *route.Request) (wire.Accounts, error) {
	req, err := readExplainRequest(r)
	if err != nil {
		return wire.Accounts{}, err
	}
	units, q, err := req.toAssignmentRequest()
	if err != nil {
		return wire.Accounts{}, err
	}
	var dropped clientinput.DroppedFields
	q.Attributes, dropped = clientinput.Attributes(req.Attributes)
	out := wire.Accounts{Experiments: []wire.Account{}, Warnings: dropped.Warnings()}
	for _, q.Unit = range units {
		explanations, err := s.store.Accounts(r.Context(), q)
		if err != nil {
			return wire.Accounts{}, err
		}
		for _, a := range explanations {
			if req.Experiments == nil || slices.Contains(req.Experiments, a.Experiment) {
				out.Experiments = append(out.Experiments, wire.Account{
					Decision: encodeDecision(a.Decision), Name: a.Name, TreatmentName: a.TreatmentName, State: a.State, Pending: a.Pending, Why: a.Why,
				})
			}
		}
	}
	slices.SortFunc(out.Experiments, func(a, b wire.Account) int { return cmp.Compare(a.Decision.Experiment, b.Decision.Experiment) })
	return out, nil
}
