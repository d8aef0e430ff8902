package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups is the replicated state of the cluster's backups. A stored value is immutable, and each change replaces it.
type Backups struct {
	Plan  *pgcluster.BackupPlan `json:"plan,omitempty"` // The backup plan. It is absent if backups are disabled.
	Since time.Time             `json:"since,omitzero"` // The time at which the plan was last set or removed.
	Kit   string                `json:"kit,omitempty"`  // The digest of the last exported recovery bundle.

	Proposed *Proposal `json:"proposed,omitempty"` // The last proposed plan, even if it was refused.

	Job  *pgcluster.BackupJob `json:"job,omitempty"`
	Runs []BackupRun          `json:"runs,omitempty"` // The finished jobs, oldest first.

	Gaps      []pgcluster.Gap       `json:"gaps,omitempty"`      // The periods whose WAL is missing from a repository.
	Unused    []pgcluster.Gap       `json:"unused,omitempty"`    // For each former repository, the period since it stopped receiving data.
	Abandoned []pgcluster.Abandoned `json:"abandoned,omitempty"` // The timelines that a restore, an upgrade or a rollback has ended.

	Checks []pgcluster.ArchiveCheck `json:"checks,omitempty"` // The latest archive check of each repository.

	Damaged []pgcluster.DamagedWAL `json:"damaged_wal,omitempty"` // The WAL files that nodes have found to be damaged, oldest first.

	Halted *ArchiveHalt `json:"halted,omitempty"` // Present while the primary should archive WAL, but neither archives nor queues it.
}

// ArchiveHalt describes a primary whose WAL archiving is off.
//
//openapi:inline
type ArchiveHalt struct {
	Since      time.Time `json:"since"`
	Overridden bool      `json:"overridden,omitempty"` // True if ALTER SYSTEM is the cause. Otherwise, the primary needs a restart.
}

// Proposal is a backup plan that the nodes validate before it replaces the current plan.
//
//openapi:inline
type Proposal struct {
	ID      uint64               `json:"id"`
	Plan    pgcluster.BackupPlan `json:"plan"`
	At      time.Time            `json:"at"`
	Reason  string               `json:"reason"`
	Made    bool                 `json:"made,omitempty"`    // True once the primary has initialized the repositories for this cluster. The other nodes then check them.
	Refusal string               `json:"refusal,omitempty"` // The reason why the plan was refused.
}

// BackupRun is a finished backup job and its result.
//
//openapi:inline
type BackupRun struct {
	pgcluster.BackupJob
	pgcluster.JobResult

	Ended time.Time `json:"ended"`
}

// Failure returns the job's error, or "" if the job succeeded or was cancelled.
func (r BackupRun) Failure() string {
	if r.Cancelled {
		return ""
	}
	return r.Error
}

const (
	maxRuns = 30 // The limit of Backups.Runs.
	maxGaps = 50 // The limit of Backups.Gaps, Backups.Unused, Backups.Abandoned and Backups.Damaged.

	proposalTimeout       = 2 * time.Minute  // The time that the nodes have to validate a proposed plan.
	jobUnreachableTimeout = 15 * time.Second // Longer than a restart of xpd, after which the node starts the job again.
	minRetryDelay         = 5 * time.Second
	maxRetryDelay         = 30 * time.Minute
)

// backupsOf returns a copy of s.Backups that the caller may modify. Appending to Runs, Gaps or Abandoned does not
// affect s.
func backupsOf(s State) Backups {
	if s.Backups == nil {
		return Backups{}
	}
	b := *s.Backups
	b.Runs, b.Gaps, b.Abandoned = slices.Clip(b.Runs), slices.Clip(b.Gaps), slices.Clip(b.Abandoned)
	return b
}

// archivingMode returns whether WAL archiving is on or has been turned off. It returns "" if backups were never enabled.
func archivingMode(s State) pgcluster.Archiving {
	switch b := s.Backups; {
	case b == nil || b.Since.IsZero():
		return ""
	case b.Plan == nil:
		return pgcluster.ArchivingEnded
	}
	return pgcluster.ArchivingOn
}

// HeritageOf returns the cluster configuration (the "heritage") that is stored with each backup. Settings that run commands are omitted,
// because they may contain secrets.
func HeritageOf(s State) pgcluster.Heritage {
	b, settings := backupsOf(s), maps.Clone(s.Settings.Postgres)
	maps.DeleteFunc(settings, func(name, _ string) bool { return pgcluster.NamesCommand(name) })
	return pgcluster.Heritage{
		Members: pgcluster.FormatMembers(s.Members), Mode: string(s.Settings.Mode), K: s.Settings.K, Settings: settings,
		Plan: b.Plan, Gaps: b.Gaps, Abandoned: b.Abandoned, Damaged: b.Damaged, HBA: s.HBA, StandbySite: pgcluster.FormatMembers(s.PeerMembers()),
	}
}

// requireFullBackup records that no WAL connects the current data to the data that is about to replace it. The next
// backup is then a full backup. The argument closed is the time at which writes to the current data stopped.
func requireFullBackup(d *draft, closed time.Time) {
	if d.s.Backups == nil {
		return
	}
	b, now := backupsOf(d.s), d.v.Wall.UTC()
	b.Abandoned = append(b.Abandoned, pgcluster.Abandoned{At: now, Timeline: d.s.Lineage.Current()})
	b.Gaps = append(b.Gaps, pgcluster.Gap{From: closed, To: now})
	b.Abandoned, b.Gaps = b.Abandoned[max(0, len(b.Abandoned)-maxGaps):], b.Gaps[max(0, len(b.Gaps)-maxGaps):]
	d.s.Backups = &b
}

// Last returns the latest run and the latest successful run of the given kinds in a repository. Repositories are
// numbered from 1, and 0 matches any repository.
func (b Backups) Last(repository int, kinds ...pgcluster.JobKind) (last, good BackupRun) {
	for _, r := range b.Runs {
		if slices.Contains(kinds, r.Kind) && (repository == 0 || r.Repository == repository) {
			if last = r; r.Error == "" {
				good = r
			}
		}
	}
	return last, good
}

// scheduler holds the working state of one AdvanceBackups call or backup request.
type scheduler struct {
	d draft   // The next cluster state, without the changes to b.
	b Backups // The next backup state.
}

// AdvanceBackups returns the next backup state: it evaluates a proposed plan, finishes the running job, or starts the
// job that is due. It sends no orders, because nodes read their jobs from the state. The schedule uses the leader's
// wall clock, and no safety property depends on that clock.
func AdvanceBackups(s State, v View, p Policy) State {
	if s.Backups == nil || s.SystemID == "" || s.IsStandbySite() {
		return s
	}
	x := scheduler{d: draft{evaluator: newEvaluator(s.clone(), v, p)}, b: backupsOf(s)}
	x.evaluateProposal()
	x.recordHalt()
	x.recordGaps()
	x.recordChecks()
	if x.b.Job != nil {
		x.pollJob()
	} else {
		x.startDueJob()
	}
	x.d.s.Backups = &x.b
	return x.d.s
}

func (x *scheduler) recordEvent(kind string, node pgcluster.NodeID, reason string) {
	x.d.record(Event{At: x.d.v.Wall, Epoch: x.d.s.Primary.Epoch, Kind: kind, Node: node, Reason: reason})
}

// report returns the backup section of the report of node id, or false if the node is unreachable or reports no such section.
func (x *scheduler) report(id pgcluster.NodeID) (pgcluster.BackupReport, bool) {
	r, ok := x.d.v.report(id, x.d.p)
	if !ok || r.Backups == nil {
		return pgcluster.BackupReport{}, false
	}
	return *r.Backups, true
}

// evaluateProposal adopts the proposed plan once the primary and all reachable nodes have validated it. It refuses the
// plan if a node reports an error or the validation times out.
func (x *scheduler) evaluateProposal() {
	if x.b.Proposed == nil || x.b.Proposed.Refusal != "" {
		return
	}
	p := *x.b.Proposed
	x.b.Proposed = &p
	var waiting []pgcluster.NodeID
	for _, m := range x.d.s.dataMembers() {
		r, ok := x.report(m.ID)
		switch primary := m.ID == x.d.s.Primary.Node; {
		case ok && r.Tried == p.ID && r.Refusal != "":
			p.Refusal = fmt.Sprintf("on %s: %s", m.ID, r.Refusal)
			return
		case ok && r.Tried == p.ID:
			p.Made = p.Made || primary
		case ok || primary:
			waiting = append(waiting, m.ID)
		}
	}
	switch {
	case len(waiting) == 0:
		x.b.Proposed = nil
		x.setPlan(&p.Plan, p.Reason)
	case x.d.v.Wall.Sub(p.At) > proposalTimeout:
		p.Refusal = fmt.Sprintf("%s did not reach the repository within %s", explain.List(waiting), explain.Lasted(proposalTimeout))
	}
}

// setPlan replaces the plan, or disables backups if plan is nil, and records the event. It drops the runs and the job of each
// repository whose location has changed. Enabling or disabling backups raises the settings version, so that the nodes
// reconfigure WAL archiving.
func (x *scheduler) setPlan(plan *pgcluster.BackupPlan, reason string) {
	old := x.b.Plan
	unchanged := func(n int) bool {
		return old != nil && plan != nil && n <= min(len(old.Repositories), len(plan.Repositories)) && old.Repositories[n-1].SamePlace(plan.Repositories[n-1])
	}
	x.b.Runs = slices.DeleteFunc(slices.Clone(x.b.Runs), func(r BackupRun) bool { return !unchanged(r.Repository) })
	if j := x.b.Job; j != nil && !unchanged(j.Repository) {
		x.b.Job = nil
	}
	x.trackUnusedRepositories(old, plan)
	x.b.Plan, x.b.Since = plan, x.d.v.Wall.UTC()
	if (old == nil) != (plan == nil) {
		x.d.s.Settings.Version = x.d.highestConfigVersion() + 1
	}
	summary := "backups are disabled"
	if plan != nil {
		summary = fmt.Sprintf("to %v, with a retention of %d days", plan.Repositories, plan.KeepDays)
	}
	x.recordEvent("backups", "", summary+": "+reason)
}

// trackUnusedRepositories remembers when a repository leaves the plan. If the repository returns, the unused period
// becomes a WAL gap. Gap.Only and Repository.Place both hold a repository's location.
func (x *scheduler) trackUnusedRepositories(old, next *pgcluster.BackupPlan) {
	const lastFlush = 5 * time.Second // pgctl makes the primary archive its WAL shortly before pgctl sends the request.
	now, unused := x.d.v.Wall.UTC(), slices.Clone(x.b.Unused)
	used := func(location string) bool {
		return next != nil && slices.ContainsFunc(next.Repositories, func(r pgcluster.Repository) bool { return r.Place() == location })
	}
	for _, gap := range unused {
		if gap.To = now; used(gap.Only) {
			x.b.Gaps = append(x.b.Gaps, gap)
		}
	}
	if old != nil {
		for _, r := range old.Repositories {
			unused = append(unused, pgcluster.Gap{From: now.Add(-lastFlush), Only: r.Place()})
		}
	}
	unused = slices.DeleteFunc(unused, func(g pgcluster.Gap) bool { return used(g.Only) })
	x.b.Unused, x.b.Gaps = unused[max(0, len(unused)-maxGaps):], x.b.Gaps[max(0, len(x.b.Gaps)-maxGaps):]
}

// LastGap returns the latest WAL gap of a repository in the plan, or the zero value.
func (b Backups) LastGap(repository int) pgcluster.Gap {
	gaps := pgcluster.GapsOf(b.Plan.Repositories[repository-1], b.Gaps)
	if len(gaps) == 0 {
		return pgcluster.Gap{}
	}
	return gaps[len(gaps)-1]
}

// pollJob finishes the running job if its node reports a result or is unreachable. It also fails a backup if the primary stops
// accepting writes. After a successful restore job, it waits until no operation runs, and then starts the operation that installs
// the restored copy.
func (x *scheduler) pollJob() {
	job := *x.b.Job
	r, ok := x.report(job.Node)
	hasResult := ok && r.Job == job.ID && r.Result != nil
	switch {
	case hasResult && job.Kind == pgcluster.JobRestore && r.Result.Error == "":
		if x.d.s.Op == nil {
			result := *r.Result
			result.Error = beginRestore(&x.d, job, result.Lineage)
			x.finishJob(result)
		}
	case hasResult:
		x.finishJob(*r.Result)
	case x.d.v.timeSinceReport(job.Node) >= jobUnreachableTimeout:
		x.finishJob(pgcluster.JobResult{Error: fmt.Sprintf("%s became unreachable", job.Node)})
	case job.Kind.BacksUp() && x.d.s.Primary.Access != AccessOpen: // A hung backup would otherwise delay the change of primary.
		x.finishJob(pgcluster.JobResult{Error: "the primary stopped accepting writes during the backup"})
	}
}

// finishJob records the job's result and trims old runs. The last successful run of each kind and repository is always
// kept.
func (x *scheduler) finishJob(result pgcluster.JobResult) {
	x.b.Runs = append(x.b.Runs, BackupRun{BackupJob: *x.b.Job, JobResult: result, Ended: x.d.v.Wall.UTC()})
	x.b.Job = nil
	if len(x.b.Runs) > maxRuns {
		i := slices.IndexFunc(x.b.Runs, func(r BackupRun) bool { _, good := x.b.Last(r.Repository, r.Kind); return good.ID != r.ID })
		x.b.Runs = slices.Delete(x.b.Runs, i, i+1)
	}
}

// startDueJob starts at most one job: a scheduled backup or restore test, or a full backup that repairs a repository.
// It starts no job while the cluster is paused or jobBlocker returns a reason.
func (x *scheduler) startDueJob() {
	if x.b.Plan == nil || x.d.s.Paused != nil || x.jobBlocker() != "" {
		return
	}
	for i := range x.b.Plan.Repositories {
		job := pgcluster.BackupJob{Kind: x.dueJob(i + 1), Repository: i + 1}
		suffices := job.Kind == pgcluster.JobFull || (job.Kind == pgcluster.JobIncremental && x.b.hasGapSinceBackup(i+1))
		if !suffices && x.needsRepair(i+1) {
			job.Kind, job.Reason = pgcluster.JobFull, repairReason
		}
		if job.Kind != "" && x.startJob(job) == "" {
			return
		}
	}
}

// jobBlocker returns the reason why no job can start, or "".
func (x *scheduler) jobBlocker() string {
	s := x.d.s
	r, ok := x.d.v.report(s.Primary.Node, x.d.p)
	switch {
	case s.Op != nil:
		return s.Op.busyReason()
	case !ok || s.Primary.Access != AccessOpen:
		return s.explainNoPrimary()
	case r.Open != s.Primary.Epoch || r.Config < s.Settings.Version:
		return NotYet
	case s.Generation.ID != 0 && (r.Backups == nil || r.Backups.System != s.SystemID && r.Backups.Problem == ""):
		return NotYet // After an upgrade, the repositories must switch to the new system ID first.
	case awaitsArchiveMode(r):
		return "the primary does not archive WAL until it is restarted: run pgctl restart --all"
	}
	return ""
}

// dueJob returns the kind of job that is due for a repository, or "". Any number of missed runs results in one catch-up
// job.
func (x *scheduler) dueJob(repository int) pgcluster.JobKind {
	plan, now := x.b.Plan, x.d.v.Wall
	_, full := x.b.Last(repository, pgcluster.JobFull)
	last, good := x.b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	_, tested := x.b.Last(repository, pgcluster.JobTest)
	changedAt := x.b.Since // A change of the plan or a WAL gap, whichever is later, calls for a new backup.
	if gap := x.b.LastGap(repository); gap.To.After(changedAt) {
		changedAt = gap.To
	}
	n := len(x.b.Abandoned)
	switch {
	case x.inBackoff(repository, pgcluster.JobFull, pgcluster.JobIncremental):
	case full.Began.Before(plan.LastTurn(plan.FullEvery, now)) || (n > 0 && full.Began.Before(x.b.Abandoned[n-1].At) && x.b.Abandoned[n-1].At.Before(now)):
		return pgcluster.JobFull
	case last.Failure() != "": // Retry a failed backup that an operator requested.
		return last.Kind
	case good.Began.Before(plan.LastTurn(plan.Every, now)) || (good.Began.Before(changedAt) && !changedAt.After(now)):
		return pgcluster.JobIncremental
	case plan.TestEvery > 0 && tested.Began.Before(plan.LastTurn(plan.TestEvery, now)) && !x.inBackoff(repository, pgcluster.JobTest):
		return pgcluster.JobTest
	}
	return ""
}

// inBackoff reports whether it is too early to retry a failed job. The delay doubles with each consecutive failure.
func (x *scheduler) inBackoff(repository int, kinds ...pgcluster.JobKind) bool {
	last, good := x.b.Last(repository, kinds...)
	if last.Error == "" || last.Ended.Before(x.b.Since) {
		return false
	}
	first, limit := minRetryDelay, maxRetryDelay
	if last.Kind == pgcluster.JobTest { // A restore test costs a full restore, so retry it less often.
		first, limit = 12*first, 12*limit
	}
	var pause time.Duration
	for _, r := range x.b.Runs {
		if r.ID > good.ID && r.Repository == repository && slices.Contains(kinds, r.Kind) {
			pause = backoff.Next(pause, first, limit)
		}
	}
	since := x.d.v.Wall.Sub(last.Ended)
	return since >= 0 && since < pause
}

// startJob assigns job to a node, or returns the reason why no node can run the job. It prefers a node on which such a
// job has not failed recently, then a standby, then a node outside the sync set.
func (x *scheduler) startJob(job pgcluster.BackupJob) (refusal string) {
	eligible := x.eligibleNodes(job.Kind, x.b.Plan.Repositories[job.Repository-1])
	if len(eligible) == 0 {
		return x.explainNoNode(job.Kind)
	}
	lastFailedRun := func(id pgcluster.NodeID) uint64 { // The ID of the node's last failed run since any node succeeded, or 0.
		for _, r := range slices.Backward(x.b.Runs) {
			if r.Repository == job.Repository && r.Kind.BacksUp() == job.Kind.BacksUp() && (r.Error == "" || r.Node == id) {
				return r.ID * uint64(min(len(r.Error), 1))
			}
		}
		return 0
	}
	s := x.d.s
	job.Node = slices.MinFunc(eligible, func(a, b pgcluster.NodeID) int {
		return cmp.Or(cmp.Compare(lastFailedRun(a), lastFailedRun(b)), compareBools(a == s.Primary.Node, b == s.Primary.Node),
			compareBools(s.Sync.Durable.Has(a), s.Sync.Durable.Has(b)), cmp.Compare(a, b))
	})
	job.ID, job.Began = x.d.nextID(), x.d.v.Wall.UTC()
	x.b.Job = &job
	return ""
}

// eligibleNodes returns the nodes that can run a job of the given kind.
func (x *scheduler) eligibleNodes(kind pgcluster.JobKind, repository pgcluster.Repository) []pgcluster.NodeID {
	up := x.d.v.Reports[x.d.s.Primary.Node].Report
	var out []pgcluster.NodeID
	for _, m := range x.d.s.dataMembers() {
		r, ok := x.d.v.report(m.ID, x.d.p)
		usable := ok && r.Backups != nil && up.Backups != nil && r.Backups.CanUse(repository)
		switch primary := m.ID == up.Node; {
		case !usable || x.d.s.isAbsent(m.ID) || m.Delay > 0 || m.Leaving:
		case !primary && !x.d.isCaughtUp(up, m.ID):
		case kind.BacksUp() && r.Backups.Tool != up.Backups.Tool: // Different pgBackRest versions cannot talk to each other.
		case !kind.BacksUp() && !hasRoomForCopy(r, up):
		case kind == pgcluster.JobTest && primary && !x.d.s.hasOnlyPrimary():
		case kind == pgcluster.JobRestore && m.NoFailover:
		default:
			out = append(out, m.ID)
		}
	}
	return out
}

// explainNoNode returns the refusal for a job of the given kind that no node is eligible to run.
func (x *scheduler) explainNoNode(kind pgcluster.JobKind) string {
	switch kind {
	case pgcluster.JobTest:
		if x.d.s.hasOnlyPrimary() {
			return "the node cannot reach the repository, or has too little disk space for a copy of the data"
		}
		return "no streaming standby with access to the repository has enough disk space for a copy of the data"
	case pgcluster.JobRestore:
		return "no node with access to the repository has enough disk space for a second copy of the data: see xpd restore"
	case pgcluster.JobFull, pgcluster.JobIncremental:
	}
	return "no node can reach the repository: run pgctl doctor for the cause"
}

// hasRoomForCopy reports whether the data disk of r's node has space for another copy of the data of the primary, whose
// report is primary.
func hasRoomForCopy(r, primary pgcluster.Report) bool {
	return !slices.ContainsFunc(r.Disks, func(d pgcluster.Disk) bool {
		return d.Use == "data" && d.Free < pgcluster.RoomToRestore(primary.DataBytes)+d.MinFree()
	})
}
