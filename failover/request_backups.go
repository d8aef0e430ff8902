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
const NoBackups = "backups are not enabled: run pgctl backup set --repository s3://BUCKET/FOLDER, or use pgctl restore --kit for earlier backups"

// Prefixes of temporary refusals, after which the caller can retry the job. pgctl matches these texts across releases,
// so they must not change.
const (
	Busy   = "another job is under way"                                         // Only one backup job runs at a time.
	NotYet = "the primary is about to open, or to load its settings: try again" // The primary will be ready shortly.
)

// ProposeBackups asks the nodes to validate a backup plan. The plan takes effect once it works on all reachable nodes.
// Until then, or if the validation fails, the previous plan stays in effect.
func ProposeBackups(s State, v View, p Policy, plan pgcluster.BackupPlan, reason string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if err := plan.Check(); err != nil {
			return err.Error()
		}
		if s.Primary.Access != AccessOpen {
			return s.explainNoPrimary()
		}
		if refusal := refuseOlderRelease(s, v); refusal != "" {
			return refusal
		}
		for _, m := range s.Members {
			if plan.Unencrypted && v.Reports[m.ID].Report.ForbidsPrograms {
				return fmt.Sprintf("%s forbids configuring programs through the API, and anyone who can write to an unencrypted repository "+
					"could insert programs into the data: encrypt the repository", m.ID)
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
			return fmt.Sprintf("xpd on %s is too old to support backups: upgrade xpd on that node first", m.ID)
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
// running job of another kind, and blocks writes once the restored copy is ready to be installed.
func BeginBackupJob(s State, v View, p Policy, job pgcluster.BackupJob) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		kinds := []pgcluster.JobKind{pgcluster.JobFull, pgcluster.JobIncremental, pgcluster.JobTest, pgcluster.JobRestore}
		restore := job.Kind == pgcluster.JobRestore
		switch running := x.b.Job; {
		case x.b.Plan == nil:
			return NoBackups
		case !slices.Contains(kinds, job.Kind):
			return fmt.Sprintf("unknown job kind %q: use one of %v", job.Kind, kinds)
		case job.Repository < 1 || job.Repository > len(x.b.Plan.Repositories):
			return fmt.Sprintf("the backup plan has no repository %d", job.Repository)
		case job.Target.Name != "" && job.Target.Before == 0:
			return fmt.Sprintf("the position of %s is unknown: request a preview of the restore, and use the target that the preview returns", job.Target)
		case job.Target.At.After(v.Wall):
			return job.Target.String() + " is in the future"
		case running != nil && (!restore || running.Kind == pgcluster.JobRestore):
			return fmt.Sprintf("%s (%s, on %s): wait until the job ends, or run pgctl backup cancel", Busy, running.Kind, running.Node)
		case x.jobBlocker() != "":
			return x.jobBlocker()
		case restore && refuseRestore(x) != "":
			return refuseRestore(x)
		case running != nil:
			x.finishJob(pgcluster.JobResult{Error: "cancelled because a restore was started", Cancelled: true})
		}
		return x.startJob(job)
	})
}

// refuseRestore returns the reason why writes might not resume after a restore, or "".
func refuseRestore(x *scheduler) string {
	if refusal := x.d.s.refuseWithSecondSite("a restore of the cluster"); refusal != "" {
		return refusal
	}
	s, v := x.d.s, x.d.v
	up, withSpace := v.Reports[s.Primary.Node].Report, 0
	for _, m := range s.dataMembers() {
		if r, ok := v.report(m.ID, x.d.p); ok && s.mayJoinSyncSet(m.ID) && hasRoomForCopy(r, up) {
			withSpace++
		}
	}
	if least := s.minK() + 1; withSpace < least {
		return fmt.Sprintf("writes resume only when %d nodes have the restored data, and only %d reachable nodes have disk space for a second copy: "+
			"free disk space, or see xpd restore", least, withSpace)
	}
	if s.Trial != nil && s.Trial.Phase == TrialCanary {
		return "a settings trial is running: end the trial with pgctl tune first"
	}
	return refuseOlderRelease(s, v)
}

// CancelBackupJob cancels the running job.
func CancelBackupJob(s State, v View, p Policy, reason string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if s.Op != nil && s.Op.Kind == KindRestore {
			return fmt.Sprintf("the restore cannot be cancelled, because it has already blocked writes and will continue with the data on %s: "+
				"run another restore to undo it", s.Op.To)
		}
		if x.b.Job == nil {
			return "no backup job is running"
		}
		x.finishJob(pgcluster.JobResult{Error: "cancelled: " + reason, Cancelled: true})
		return ""
	})
}

// NoteKit records that an operator has exported the recovery bundle (the output of pgctl backup kit) with the given digest.
func NoteKit(s State, v View, p Policy, digest string) (State, error) {
	return changeBackups(s, v, p, func(x *scheduler) string {
		if x.b.Plan == nil {
			return NoBackups
		}
		if r, _ := x.report(s.Primary.Node); r.Kit != digest || digest == "" {
			return "the credentials or the secret in the recovery bundle differ from the primary's: create the bundle from a node's files"
		}
		x.b.Kit = digest
		return ""
	})
}
