package main

import (
	"context"
	"fmt"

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
