package command

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// DryRunFlag adds --dry-run to a command for which the API has no preview.
type DryRunFlag struct {
	DryRun bool `help:"Check the target and show what would happen, without changing anything. The cluster runs further safety checks on the real request."`
}

// Precondition returns the reason why the cluster would refuse a change, or "".
type Precondition func(client.Cluster) string

// DryRun checks the preconditions against the cluster status, and prints action. It sends only read requests. Like
// pgctl plan, it returns exitcode.Failed for a refusal and exitcode.Unknown if no Raft leader confirms the status.
func (e *Env) DryRun(ctx context.Context, action string, preconditions ...Precondition) error {
	ctx, cancel := e.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	now, err := e.FetchCluster(ctx)
	if err != nil {
		return err
	}
	if !now.Confirmed {
		return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("cannot check the change: %s has no contact with a Raft leader\nRun pgctl why to see which nodes are missing", now.SeenBy)}
	}
	for _, check := range preconditions {
		if reason := check(now); reason != "" {
			return ExplainRefusal(reason)
		}
	}
	return output.DryRun(e.Out, e.JSON, action)
}

// RefusalIf returns the formatted reason if refused is true, and "" otherwise.
func RefusalIf(refused bool, format string, args ...any) string {
	if !refused {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// RequireMember requires that the cluster has a member with the name id.
func RequireMember(id pgcluster.NodeID) Precondition {
	return func(now client.Cluster) string {
		_, known := FindMember(now, id)
		return RefusalIf(!known, "the cluster has no node %q", id)
	}
}

// RequireNewName requires that no member has the name id.
func RequireNewName(id pgcluster.NodeID) Precondition {
	return func(now client.Cluster) string {
		_, known := FindMember(now, id)
		return RefusalIf(known, "%s is already a member of the cluster", id)
	}
}

// RequireDataNode requires a node that runs PostgreSQL. It also accepts an empty id, which lets the cluster choose the nodes.
func RequireDataNode(id pgcluster.NodeID) Precondition {
	return func(now client.Cluster) string {
		m, known := FindMember(now, id)
		return RefusalIf(id != "" && (!known || m.Witness), "the cluster has no node %q that runs PostgreSQL", id)
	}
}

// RequireNotPrimary requires that the node id is not the primary.
func RequireNotPrimary(id pgcluster.NodeID) Precondition {
	return func(now client.Cluster) string {
		return RefusalIf(now.Primary == id, "%s is the primary: run pgctl switchover first", id)
	}
}

// RequireAbsence requires that the node is out of service in the way that kind selects: in maintenance, fenced or being
// recloned. state names that condition in the refusal.
func RequireAbsence(id pgcluster.NodeID, kind failover.AbsenceKind, state string) Precondition {
	return func(now client.Cluster) string {
		a := FindNode(now, id).Absent
		return RefusalIf(a == nil || a.Kind != kind, "%s is not %s", id, state)
	}
}

// RequirePause requires that automatic failover is paused.
func RequirePause(now client.Cluster) string {
	return RefusalIf(now.Paused == nil, "the cluster is not paused")
}

// RequireTrialToConfirm requires a trial of settings (pgctl tune apply) that has reached all nodes and awaits confirmation.
func RequireTrialToConfirm(now client.Cluster) string {
	if now.Trial == nil {
		return "no trial of settings is running"
	}
	return RefusalIf(now.Trial.Phase != failover.TrialConfirm, "the trial has not reached all nodes yet")
}
