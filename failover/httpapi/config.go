package httpapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// changeConfig validates settings and pg_hba.conf rules on all nodes, and commits both in one Raft entry.
func (d *declarative) changeConfig(a changeRequest[wire.ConfigRequest]) (wire.ConfigResult, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.ConfigResult{}, err
	}
	if d.s.Leader() != d.s.Self {
		return wire.ConfigResult{}, failover.ErrNotLeader
	}
	st, _ := d.s.State()
	plan, proposal := d.planSettings(st, a.in.Settings)
	changes := slices.Clone(plan.Changes)
	if hba := a.in.HBA; hba != nil {
		var problems []spec.Problem
		hba.Rules, problems = spec.NormalizeRules(hba.Rules)
		if len(problems) > 0 {
			return wire.ConfigResult{Plan: spec.Plan{Errors: problems}}, nil
		}
		current, _ := d.listRules(nil) // A witness does not know the initial rules, and logs all rules as added.
		changes = append(changes, spec.DiffRules(current.Rules, hba.Rules)...)
		// Removing a managed rule needs no validation, so access can be revoked while a node is down.
		if current.Revision == 0 || slices.ContainsFunc(hba.Rules, func(rule string) bool { return !slices.Contains(current.Rules, rule) }) {
			proposal.Rules = hba.Rules
		}
	}
	if len(plan.Errors) > 0 {
		return wire.ConfigResult{Plan: plan}, nil
	}
	transition := d.newTransition(a.in)
	if _, err := transition(st, d.s.View()); err != nil {
		return wire.ConfigResult{}, err
	}
	if err := d.checkOnNodes(a.Context(), st, proposal, a.in.SkipUnreachable, &plan); err != nil || len(plan.Errors) > 0 || a.in.DryRun {
		return wire.ConfigResult{Plan: plan, Version: st.Settings.Version}, err
	}
	ctx, cancel := context.WithTimeout(a.Context(), requestTimeout)
	defer cancel()
	addReason := func(event string) string { return event + ": " + a.historyReason(a.in.Reason) }
	st, err := d.s.commitChange(ctx, a.auditEntry(d.logChanges(ctx, a.requester, changes), a.in.Reason), withEventReason(addReason, transition))
	return wire.ConfigResult{Plan: plan, Version: st.Settings.Version}, err
}

func (d *declarative) newTransition(in wire.ConfigRequest) rule {
	return func(st failover.State, v failover.View) (_ failover.State, err error) {
		if len(in.Settings) > 0 {
			next := applyChange(wire.SettingsChange{Postgres: in.Settings}, st.Settings)
			st, err = failover.Configure(st, v, d.s.Policy, next.Mode, next.K, next.Postgres)
		}
		if err != nil || in.HBA == nil {
			return st, err
		}
		return failover.SetHBA(st, v, in.HBA.Rules, in.HBA.Revision)
	}
}

// planSettings compares the settings with the cluster state. It tries each changed setting alone, so that an error
// names its setting.
func (d *declarative) planSettings(st failover.State, settings spec.Settings) (plan spec.Plan, proposal spec.Proposal) {
	proposal.Settings = map[string]string{}
	st.Op = nil // A running operation refuses the whole request, and is not the fault of a setting.
	for name, value := range spec.Sorted(settings) {
		next, err := d.newTransition(wire.ConfigRequest{Settings: spec.Settings{name: value}})(st, d.s.View())
		before, wasSet := st.Settings.Postgres[name]
		after, isSet := next.Settings.Postgres[name]
		change := spec.Change{Action: spec.Add, Object: "setting " + name, Detail: redactSetting(name, after)}
		switch {
		case err != nil:
			plan.Errors = append(plan.Errors, spec.Path{"settings", name}.Problem("%s", strings.TrimPrefix(err.Error(), "refused: ")))
			continue
		case wasSet == isSet && before == after:
			continue
		case !isSet:
			change.Action, change.Detail = spec.Remove, redactSetting(name, before)
		case wasSet:
			change.Action, change.Detail = spec.Alter, redactSetting(name, before)+" -> "+change.Detail
		}
		if plan.Changes = append(plan.Changes, change); isSet {
			proposal.Settings[name] = after
		}
	}
	return plan, proposal
}

// listPeerDataNodes returns the nodes of the other site whose PostgreSQL is known to be running.
func listPeerDataNodes(st failover.State, v failover.View) []pgcluster.Member {
	if v.Site.Report == nil || v.Now-v.Site.At >= failover.SiteSilence {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(st.PeerMembers()), func(m pgcluster.Member) bool {
		return !slices.ContainsFunc(v.Site.Report.Nodes, func(n failover.SiteNode) bool { return n.ID == m.ID })
	})
}

// checkOnNodes has every node with PostgreSQL validate the proposal, and adds the results to plan. A node of the standby site
// can reject the proposal, but need not respond.
func (d *declarative) checkOnNodes(ctx context.Context, st failover.State, p spec.Proposal, skipUnreachable bool, plan *spec.Plan) error {
	if len(p.Settings)+len(p.Rules)+len(p.Locales) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	members := slices.DeleteFunc(slices.Clone(st.Members), func(m pgcluster.Member) bool { return !m.Data() })
	view, ownCount := d.s.View(), len(members)
	members = append(members, listPeerDataNodes(st, view)...)
	problems, errs := make([][]spec.Problem, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if o, seen := view.Reports[m.ID]; skipUnreachable && seen && view.Now-o.At >= d.s.Policy.Silence {
			errs[i] = errors.New("the node is unreachable") // A request to a host that is down would take the whole timeout.
			continue
		}
		wg.Go(func() { problems[i], errs[i] = d.Peers.CheckProposal(ctx, m.ID, p) })
	}
	wg.Wait()
	for i, m := range members {
		if errs[i] != nil {
			failure := fmt.Sprintf("%s could not validate the change (%v)", m.ID, rootCause(errs[i]))
			if i < ownCount && (!skipUnreachable || !slices.Contains(errs, nil)) {
				return &failover.RefusedError{Reason: failure + ": start or upgrade the node, or rely on the other nodes with --skip-unreachable"}
			}
			plan.Warnings = append(plan.Warnings, spec.Problem{Message: failure})
		}
		for _, found := range problems[i] {
			if !slices.ContainsFunc(plan.Errors, func(e spec.Problem) bool { return slices.Equal(e.Path, found.Path) }) {
				plan.Errors = append(plan.Errors, found.Path.Problem("rejected on %s: %s", m.ID, found.Message))
			}
		}
	}
	return nil
}

func (d *declarative) checkLocally(r *route.Request, p spec.Proposal) (spec.Plan, error) {
	if d.Postgres == nil {
		return spec.Plan{}, d.refuseAsWitness()
	}
	problems, err := d.Postgres.CheckProposal(r.Context(), p)
	if err != nil {
		return spec.Plan{}, &failover.RefusedError{Reason: err.Error()}
	}
	return spec.Plan{Errors: problems}, nil
}

// logChanges logs all changes, and returns an action for the audit log. That log truncates long actions, so drops come first.
func (d *declarative) logChanges(ctx context.Context, requester failover.Asker, changes []spec.Change) string {
	const maxListed = 20
	var drops, others []string
	for _, c := range changes {
		if c.Action == spec.Drop {
			drops = append(drops, c.String())
		} else {
			others = append(others, c.String())
		}
	}
	lines := slices.Concat(drops, others)
	d.s.Logger.InfoContext(ctx, "applying configuration changes", "requester", requester.String(), "changes", lines)
	return "apply " + strings.Join(lines[:min(len(lines), maxListed)], "; ")
}
