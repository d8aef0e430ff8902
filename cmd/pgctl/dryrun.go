package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// dryRunFlag adds --dry-run to a command for which the API has no preview.
type dryRunFlag struct {
	DryRun bool `help:"Check the target and show what would happen, without changing anything. The cluster runs further safety checks on the real request."`
}

// precondition returns the reason why the cluster would refuse a change, or "".
type precondition func(client.Cluster) string

// dryRun checks the preconditions against the cluster status, and prints action. It sends only read requests. Like
// pgctl plan, it returns exitFailed for a refusal and exitUnknown if no Raft leader confirms the status.
func (e *env) dryRun(ctx context.Context, action string, preconditions ...precondition) error {
	ctx, cancel := e.withTimeout(ctx, readTimeout)
	defer cancel()
	now, err := e.fetchCluster(ctx)
	if err != nil {
		return err
	}
	if !now.Confirmed {
		return exitError{exitUnknown, fmt.Errorf("cannot check the change: %s has no contact with a Raft leader\nRun pgctl why to see which nodes are missing", now.SeenBy)}
	}
	for _, check := range preconditions {
		if reason := check(now); reason != "" {
			return explainRefusal(reason)
		}
	}
	return output.DryRun(e.out, e.json, action)
}

// refusalIf returns the formatted reason if refused is true, and "" otherwise.
func refusalIf(refused bool, format string, args ...any) string {
	if !refused {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func requireMember(id pgcluster.NodeID) precondition {
	return func(now client.Cluster) string {
		_, known := findMember(now, id)
		return refusalIf(!known, "the cluster has no node %q", id)
	}
}

// requireNewName requires that no member has the name id.
func requireNewName(id pgcluster.NodeID) precondition {
	return func(now client.Cluster) string {
		_, known := findMember(now, id)
		return refusalIf(known, "%s is already a member of the cluster", id)
	}
}

// requireDataNode requires a node that runs PostgreSQL. It also accepts an empty id, which lets the cluster choose the nodes.
func requireDataNode(id pgcluster.NodeID) precondition {
	return func(now client.Cluster) string {
		m, known := findMember(now, id)
		return refusalIf(id != "" && (!known || m.Witness), "the cluster has no node %q that runs PostgreSQL", id)
	}
}

func requireNotPrimary(id pgcluster.NodeID) precondition {
	return func(now client.Cluster) string {
		return refusalIf(now.Primary == id, "%s is the primary: run pgctl switchover first", id)
	}
}

// requireAbsence requires that the node is out of service in the way that kind selects: in maintenance, fenced or being
// recloned. state names that condition in the refusal.
func requireAbsence(id pgcluster.NodeID, kind failover.AbsenceKind, state string) precondition {
	return func(now client.Cluster) string {
		a := findNode(now, id).Absent
		return refusalIf(a == nil || a.Kind != kind, "%s is not %s", id, state)
	}
}

// requirePause requires that automatic failover is paused.
func requirePause(now client.Cluster) string {
	return refusalIf(now.Paused == nil, "the cluster is not paused")
}

// requireTrialToConfirm requires a trial of settings (pgctl tune apply) that has reached all nodes and awaits confirmation.
func requireTrialToConfirm(now client.Cluster) string {
	if now.Trial == nil {
		return "no trial of settings is running"
	}
	return refusalIf(now.Trial.Phase != failover.TrialConfirm, "the trial has not reached all nodes yet")
}

// dryRunBackups is like dryRun, for a change that requires a backup plan and, with needsJob, a running job.
func (e *env) dryRunBackups(ctx context.Context, action string, needsJob bool) error {
	s, err := e.fetchBackupStatus(ctx)
	if err != nil {
		return err
	}
	return e.dryRun(ctx, action, func(client.Cluster) string {
		return refusalIf(needsJob && s.Job == nil, "no backup, restore test or restore is running")
	})
}

// preview prints the forced failover and the data that it could lose.
func (c *failoverCmd) preview(ctx context.Context, env *env) error {
	to := pgcluster.NodeID(c.To)
	requestCtx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	plan, err := env.fetchPlan(requestCtx, failover.KindFailover, to)
	if err != nil {
		return env.explainReadError(err)
	}
	var loss strings.Builder
	writeDataLoss(&loss, plan.Plan)
	fmt.Fprint(env.err, loss.String())
	return env.dryRun(ctx, "force a failover, which may lose acknowledged writes", requireDataNode(to))
}

// preview prints the changes to the settings.
func (c *settingsSetCmd) preview(ctx context.Context, env *env) error {
	changes := slices.Clone(c.Settings)
	if c.Mode != "" {
		changes = append(changes, "mode="+c.Mode)
	}
	if c.K >= 0 {
		changes = append(changes, fmt.Sprint("k=", c.K))
	}
	return env.dryRun(ctx, "set "+strings.Join(changes, ", "))
}

// preview prints the effect of --finish, --undo or --cancel. now is the current status of the upgrade.
func (c *upgradeCmd) preview(ctx context.Context, env *env, now failover.UpgradeStatus) error {
	action, possible := "cancel the running upgrade or rollback", now.Busy()
	switch {
	case c.Finish:
		action, possible = fmt.Sprintf("delete the data of PostgreSQL %d", now.From), now.Stage == failover.StageUpgraded
	case c.Undo:
		action, possible = fmt.Sprintf("roll back to PostgreSQL %d", now.From), now.Stage == failover.StageUpgraded
	}
	return env.dryRun(ctx, action, func(client.Cluster) string {
		return refusalIf(!possible, "no upgrade is at a stage that allows this action: %s", now.Text)
	})
}
