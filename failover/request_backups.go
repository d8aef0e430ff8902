package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// changeBackups applies change to a copy of the backup state. If change returns a reason, changeBackups returns s and a
// *RefusedError.
func changeBackups(s State, v View, p Policy, change func(*scheduler) (refusal string)) (State, error) {
	x := scheduler{d: draft{evaluator: newEvaluator(s.clone(), v, p)}, b: backupsOf(s)}
	if refusal := change(&x); refusal != "" {
		return s, &RefusedError{refusal}
	}
	x.d.s.Backups = &x.b
	return x.d.s, nil
}

// NoBackups is the reason for refusing a backup request while the cluster has no backup plan.
const NoBackups = "the cluster takes no backups: pgctl backup set --repository s3://BUCKET/FOLDER; those of before are read by pgctl restore --kit"

// Prefixes of temporary refusals, after which the caller can retry the job.
const (
	Busy   = "another job is under way"
	NotYet = "the primary is about to open, or to load its settings: try again"
)

// ProposeBackups asks the nodes to validate a backup plan. The plan takes effect once it works on all reachable nodes.
// Until then, or if the validation fails, the previous plan stays in effect.
func ProposeBackups(s State, v View, p Policy, plan pgcluster.BackupPlan, reason string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if err := plan.Check(); err != nil {
			return err.Error()
		}
		if s.Primary.Access != AccessOpen {
			return "the cluster has no open primary"
		}
		if refusal := refuseOlderRelease(s, v); refusal != "" {
			return refusal
		}
		for _, m := range s.Members {
			if plan.Unencrypted && v.Reports[m.ID].Report.ForbidsPrograms {
				return fmt.Sprintf("%s takes no programs by the API, and whoever writes to an unencrypted repository could put some into the data: encrypt it", m.ID)
			}
		}
		x.b.Proposed = &Proposal{ID: x.d.nextID(), Plan: plan, At: v.Wall.UTC(), Reason: reason}
		return ""
	})
}

// refuseOlderRelease returns a refusal if a node runs an older xpd that would drop the backup state as leader, and
// otherwise "".
func refuseOlderRelease(s State, v View) string {
	for _, m := range s.Members {
		if o, seen := v.Reports[m.ID]; seen && o.Report.Backups == nil {
			return fmt.Sprintf("the xpd of %s knows nothing of backups: upgrade it first", m.ID)
		}
	}
	return ""
}

// EndBackups disables backups. The repositories keep their contents.
func EndBackups(s State, v View, p Policy, reason string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if x.b.Plan == nil {
			return NoBackups
		}
		x.b.Proposed = nil
		x.setPlan(nil, reason)
		return ""
	})
}

// BeginBackupJob assigns a job with the given kind, repository, target and reason to a node. A restore cancels any
// running job of another kind, and closes the cluster once the restored copy is ready.
func BeginBackupJob(s State, v View, p Policy, job pgcluster.BackupJob) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		kinds := []pgcluster.JobKind{pgcluster.JobFull, pgcluster.JobIncremental, pgcluster.JobTest, pgcluster.JobRestore}
		restore := job.Kind == pgcluster.JobRestore
		switch now := x.b.Job; {
		case x.b.Plan == nil:
			return NoBackups
		case !slices.Contains(kinds, job.Kind):
			return fmt.Sprintf("there is no job %q: want one of %v", job.Kind, kinds)
		case job.Repository < 1 || job.Repository > len(x.b.Plan.Repositories):
			return fmt.Sprintf("there is no repository %d", job.Repository)
		case job.Target.Name != "" && job.Target.Before == 0:
			return fmt.Sprintf("the position of %s is unknown: request a preview of the restore, and use the target that the preview returns", job.Target)
		case job.Target.At.After(v.Wall):
			return job.Target.String() + " is in the future"
		case now != nil && (!restore || now.Kind == pgcluster.JobRestore):
			return fmt.Sprintf("%s (%s, on %s): wait for it, or pgctl backup cancel", Busy, now.Kind, now.Node)
		case x.jobBlocker() != "":
			return x.jobBlocker()
		case restore && refuseRestore(x) != "":
			return refuseRestore(x)
		case now != nil:
			x.finishJob(pgcluster.JobResult{Error: "it gave way to a restore", Cancelled: true})
		}
		return x.startJob(job)
	})
}

// refuseRestore returns the reason why the cluster might not reopen after a restore, or "".
func refuseRestore(x *scheduler) string {
	s, v := x.d.s, x.d.v
	up, roomy := v.Reports[s.Primary.Node].Report, 0
	for _, m := range s.dataMembers() {
		if r, ok := v.report(m.ID, x.d.p); ok && s.mayJoinSyncSet(m.ID) && hasRoomForCopy(r, up) {
			roomy++
		}
	}
	if least := s.minK() + 1; roomy < least {
		return fmt.Sprintf("writes open again once %d nodes have the restored data, and %d are there with room for them beside their own: make room, or see xpd restore", least, roomy)
	}
	if s.Trial != nil && s.Trial.Phase == TrialCanary {
		return "settings are being tried: pgctl tune ends that"
	}
	return refuseOlderRelease(s, v)
}

// CancelBackupJob cancels the running job.
func CancelBackupJob(s State, v View, p Policy, reason string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if s.Op != nil && s.Op.Kind == KindRestore {
			return fmt.Sprintf("the cluster is closed for the restore already, and goes on with the data on %s: another restore can undo it", s.Op.To)
		}
		if x.b.Job == nil {
			return "no job is under way"
		}
		x.finishJob(pgcluster.JobResult{Error: "cancelled: " + reason, Cancelled: true})
		return ""
	})
}

// NoteKit records that an operator has exported the recovery bundle with the given digest.
func NoteKit(s State, v View, p Policy, digest string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if x.b.Plan == nil {
			return NoBackups
		}
		if r, _ := x.report(s.Primary.Node); r.Kit != digest || digest == "" {
			return "its keys or its secret are not those that the primary has: make the kit from the files of a node"
		}
		x.b.Kit = digest
		return ""
	})
}
