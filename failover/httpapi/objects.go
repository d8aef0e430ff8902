package httpapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// requireIdlePrimary returns a refusal unless this node is the open primary and no operation is running.
func (d *declarative) requireIdlePrimary() error {
	switch st, _ := d.s.State(); {
	case st.IsStandbySite():
		return failover.RefuseInStandbySite(st)
	case st.Op != nil:
		return &failover.RefusedError{Reason: fmt.Sprintf("an operation is running (%s): try again when the operation has finished", st.Op.Kind)}
	case st.Primary.Access != failover.AccessOpen:
		return &failover.RefusedError{Reason: "no primary accepts clients: run pgctl why"}
	case st.Primary.Node != d.s.Self || d.Postgres == nil:
		return &failover.RefusedError{Reason: fmt.Sprintf("%s is not the primary: send the request to %s", d.s.Self, st.Primary.Node)}
	}
	return nil
}

func (d *declarative) exportObjects(r *route.Request) (spec.Objects, error) {
	if err := d.requireIdlePrimary(); err != nil {
		return spec.Objects{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), applyTimeout)
	defer cancel()
	objects, err := d.Postgres.ExportObjects(ctx)
	if err != nil {
		return objects, &failover.RefusedError{Reason: err.Error()}
	}
	return objects, nil
}

func (d *declarative) serveObjects(w http.ResponseWriter, r *http.Request) (err error) {
	a := changeRequest[wire.ObjectsRequest]{Request: r}
	if a.requester, err = requesterOf(r); err != nil {
		return err
	}
	if err := problem.Decode(w, r, maxObjectsBody, &a.in); err != nil {
		return err
	}
	if err := checkReason(a.in.Reason); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), applyTimeout)
	defer cancel()
	select {
	case d.running <- struct{}{}:
		defer func() { <-d.running }()
	case <-ctx.Done():
		return ctx.Err()
	}
	result, err := d.applyObjects(ctx, a)
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, result)
}

// applyObjects always begins with a dry run, so that an invalid request changes nothing.
func (d *declarative) applyObjects(ctx context.Context, a changeRequest[wire.ObjectsRequest]) (wire.ObjectsResult, error) {
	if err := d.requireIdlePrimary(); err != nil {
		return wire.ObjectsResult{}, err
	}
	run := spec.Run{Objects: a.in.Objects, Credentials: d.readCredential, AllowDrop: a.in.AllowDrop, Settings: a.in.Settings}
	run.CheckLocales = func(locales []spec.Locale) (plan spec.Plan) {
		st, _ := d.s.State()
		if err := d.checkOnNodes(ctx, st, spec.Proposal{Locales: locales}, a.in.SkipUnreachable, &plan); err != nil {
			plan.Errors = append(plan.Errors, spec.Problem{Message: strings.TrimPrefix(err.Error(), "refused: ")})
		}
		return plan
	}
	plan := d.Postgres.ReconcileObjects(ctx, run)
	if st, _ := d.s.State(); st.Upgrade != nil && st.Upgrade.Stage == failover.StageUpgraded && len(plan.Changes) > 0 {
		plan.Warnings = append(plan.Warnings, spec.Problem{
			Message: "the major upgrade is not finished: changes to databases, extensions and role settings can block a rollback",
		})
	}
	result := wire.ObjectsResult{Plan: plan, Digest: fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", plan.Changes)))}
	switch {
	case a.in.DryRun || len(plan.Errors) > 0 || len(plan.Changes) == 0:
		return result, nil
	case a.in.Digest != "" && a.in.Digest != result.Digest:
		return result, &failover.RefusedError{Reason: "the roles or databases have changed since the diff was shown: run the command again"}
	case plan.HasDrops() && !a.in.AllowDrop:
		return result, &failover.RefusedError{Reason: "the request drops a database, a role, an extension or tracking, which requires allow_drop"}
	}
	leader := d.s.Leader()
	if leader == "" {
		return result, &failover.RefusedError{Reason: "no Raft leader is reachable, and every change needs a leader: run pgctl why to see which nodes are missing"}
	}
	// The entry is committed first, so that no change is missing from the audit log.
	entry := a.auditEntry(d.logChanges(ctx, a.requester, plan.Changes), a.in.Reason)
	if err := d.Peers.RecordAudit(ctx, leader, entry); err != nil {
		return result, &failover.RefusedError{Reason: fmt.Sprintf("the Raft leader could not record the change in the audit log (%v): "+
			"check that the cluster has a leader and that all nodes are upgraded", rootCause(err))}
	}
	run.Commit = true
	result.Plan, result.Started = d.Postgres.ReconcileObjects(ctx, run), true
	return result, nil
}

func (d *declarative) readCredential(name string) (string, error) {
	var values map[string]string
	file, err := credentials.Read(d.CredentialsFile)
	if err == nil {
		values, err = file.Get(name)
	}
	if err != nil {
		return "", fmt.Errorf("on %s, %w", d.s.Self, err)
	}
	return values[name], nil
}

func (d *declarative) recordAudit(r *route.Request, e failover.AuditEntry) (route.None, error) {
	_, err := d.s.Change(r.Context(), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.RecordAudit(st, v, e), nil
	})
	return route.None{}, err
}
