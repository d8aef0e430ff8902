package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups is what the cluster has agreed on about them. It is replaced, never changed.
type Backups struct {
	Plan  *pgcluster.BackupPlan `json:"plan,omitempty"` // nil: none are taken
	Since time.Time             `json:"since,omitzero"` // it was last set or ended
	Kit   string                `json:"kit,omitempty"`  // the digest of the last that somebody has taken

	Proposed *Proposal `json:"proposed,omitempty"` // the last one, also once it was refused

	Job  *pgcluster.BackupJob `json:"job,omitempty"`
	Runs []BackupRun          `json:"runs,omitempty"` // oldest first

	Gaps      []pgcluster.Gap       `json:"gaps,omitempty"`
	Unused    []pgcluster.Gap       `json:"unused,omitempty"` // since when former repositories get nothing
	Abandoned []pgcluster.Abandoned `json:"abandoned,omitempty"`
}

// Proposal is a plan that nodes try before it replaces one that works.
type Proposal struct {
	ID      uint64               `json:"id"`
	Plan    pgcluster.BackupPlan `json:"plan"`
	At      time.Time            `json:"at"`
	Reason  string               `json:"reason"`
	Made    bool                 `json:"made,omitempty"`    // the primary has made the repositories the cluster's: now the others look
	Refusal string               `json:"refusal,omitempty"` // why it came to nothing
}

// BackupRun is a job that has ended.
type BackupRun struct {
	pgcluster.BackupJob
	pgcluster.JobResult

	Ended time.Time `json:"ended"`
}

// Failure returns the error, unless people have ended the job.
func (r BackupRun) Failure() string {
	if r.Cancelled {
		return ""
	}
	return r.Error
}

const (
	maxRuns = 30
	maxGaps = 50

	proposalWait = 2 * time.Minute
	jobSilence   = 15 * time.Second // a restart of xpd takes less, and the job begins again there
	firstRetry   = 5 * time.Second
	lastRetry    = 30 * time.Minute
)

// backupsOf returns a copy to change, with slices to which one may append.
func backupsOf(s State) Backups {
	if s.Backups == nil {
		return Backups{}
	}
	b := *s.Backups
	b.Runs, b.Gaps, b.Abandoned = slices.Clip(b.Runs), slices.Clip(b.Gaps), slices.Clip(b.Abandoned)
	return b
}

func archiving(s State) pgcluster.Archiving {
	switch b := s.Backups; {
	case b == nil || b.Since.IsZero():
		return ""
	case b.Plan == nil:
		return pgcluster.ArchivingEnded
	}
	return pgcluster.ArchivingOn
}

// HeritageOf returns what a backup carries. Settings that run code stay behind: they may hold keys.
func HeritageOf(s State) pgcluster.Heritage {
	b, settings := backupsOf(s), maps.Clone(s.Settings.Postgres)
	maps.DeleteFunc(settings, func(name, _ string) bool { return pgcluster.NamesCommand(name) })
	return pgcluster.Heritage{
		Members: pgcluster.FormatMembers(s.Members), Mode: string(s.Settings.Mode), K: s.Settings.K, Settings: settings,
		Plan: b.Plan, Gaps: b.Gaps, Abandoned: b.Abandoned,
	}
}

// backUpAnew notes that no WAL leads from the data of now to those that are about to replace them,
// which makes a full backup due.
func backUpAnew(d *draft, closed time.Time) {
	if d.s.Backups == nil {
		return
	}
	b, now := backupsOf(d.s), d.v.Wall.UTC()
	b.Abandoned = append(b.Abandoned, pgcluster.Abandoned{At: now, Timeline: d.s.Lineage.Current()})
	b.Gaps = append(b.Gaps, pgcluster.Gap{From: closed, To: now})
	b.Abandoned, b.Gaps = b.Abandoned[max(0, len(b.Abandoned)-maxGaps):], b.Gaps[max(0, len(b.Gaps)-maxGaps):]
	d.s.Backups = &b
}

// Last returns the latest run of one of these kinds in a repository, 0 for any, and the latest that succeeded.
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

// scheduler is one run of AdvanceBackups.
type scheduler struct {
	d draft
	b Backups
}

// AdvanceBackups returns the state that follows s under v as far as backups go: plans are tried,
// jobs end, and the next one begins. Nodes find their work in the state. Like a pause, the
// schedule goes by the leader's wall clock, and nothing that is safe rests on it.
func AdvanceBackups(s State, v View, p Policy) State {
	if s.Backups == nil || s.SystemID == "" {
		return s
	}
	x := scheduler{d: draft{succession: look(s.clone(), v, p)}, b: backupsOf(s)}
	x.judgeProposal()
	x.noteGaps()
	if x.b.Job != nil {
		x.endJob()
	} else {
		x.beginDue()
	}
	x.d.s.Backups = &x.b
	return x.d.s
}

func (x *scheduler) note(kind string, node pgcluster.NodeID, reason string) {
	x.d.record(Event{At: x.d.v.Wall, Epoch: x.d.s.Primary.Epoch, Kind: kind, Node: node, Reason: reason})
}

// report returns what a node that is heard says of backups.
func (x *scheduler) report(id pgcluster.NodeID) (pgcluster.BackupReport, bool) {
	r, ok := x.d.v.report(id, x.d.p)
	if !ok || r.Backups == nil {
		return pgcluster.BackupReport{}, false
	}
	return *r.Backups, true
}

// judgeProposal takes a plan once it works on every node that is heard.
func (x *scheduler) judgeProposal() {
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
	case x.d.v.Wall.Sub(p.At) > proposalWait:
		p.Refusal = fmt.Sprintf("%s did not reach it within %s", explain.List(waiting), explain.Lasted(proposalWait))
	}
}

// setPlan forgets the runs in repositories that are others now.
func (x *scheduler) setPlan(plan *pgcluster.BackupPlan, reason string) {
	old := x.b.Plan
	stays := func(n int) bool {
		return old != nil && plan != nil && n <= min(len(old.Repositories), len(plan.Repositories)) && old.Repositories[n-1].SamePlace(plan.Repositories[n-1])
	}
	x.b.Runs = slices.DeleteFunc(slices.Clone(x.b.Runs), func(r BackupRun) bool { return !stays(r.Repository) })
	if j := x.b.Job; j != nil && !stays(j.Repository) {
		x.b.Job = nil
	}
	x.noteUnused(old, plan)
	x.b.Plan, x.b.Since = plan, x.d.v.Wall.UTC()
	if (old == nil) != (plan == nil) {
		x.d.s.Settings.Version = x.d.newest() + 1
	}
	what := "no more are taken"
	if plan != nil {
		what = fmt.Sprintf("to %v, kept for %d days", plan.Repositories, plan.KeepDays)
	}
	x.note("backups", "", what+": "+reason)
}

// noteUnused gives a repository that is used again a gap for the time in which it was not.
func (x *scheduler) noteUnused(old, next *pgcluster.BackupPlan) {
	const lastFlush = 5 * time.Second // pgctl has the primary archive, and asks then
	now, unused := x.d.v.Wall.UTC(), slices.Clone(x.b.Unused)
	used := func(place string) bool {
		return next != nil && slices.ContainsFunc(next.Repositories, func(r pgcluster.Repository) bool { return r.Place() == place })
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

// LastGap returns that of a repository of the plan, or none.
func (b Backups) LastGap(repository int) pgcluster.Gap {
	gaps := pgcluster.GapsOf(b.Plan.Repositories[repository-1], b.Gaps)
	if len(gaps) == 0 {
		return pgcluster.Gap{}
	}
	return gaps[len(gaps)-1]
}

// noteGaps keeps what nodes have found. One of which they know no beginning may be as old as the last backup.
func (x *scheduler) noteGaps() {
	for _, m := range x.d.s.dataMembers() {
		r, _ := x.report(m.ID)
		gap, n := r.Gap, len(x.b.Gaps)
		if gap.To.IsZero() || x.b.Plan == nil || (n > 0 && !gap.To.After(x.b.Gaps[n-1].To)) {
			continue
		}
		for _, run := range x.b.Runs {
			if run.Kind.BacksUp() && run.Error == "" && run.Ended.Before(gap.To) && run.Ended.After(gap.From) {
				gap.From = run.Ended
			}
		}
		if n > 0 && x.b.Gaps[n-1].Only == "" && !gap.From.After(x.b.Gaps[n-1].To) {
			gap.From = x.b.Gaps[n-1].From
			x.b.Gaps = slices.Clip(x.b.Gaps[:n-1])
		} else {
			x.note("WAL gap", m.ID, "the repository lacks WAL of the time after "+explain.Time(gap.From))
		}
		x.b.Gaps = append(x.b.Gaps, gap)
		x.b.Gaps = x.b.Gaps[max(0, len(x.b.Gaps)-maxGaps):]
	}
}

func (x *scheduler) endJob() {
	job := *x.b.Job
	r, ok := x.report(job.Node)
	switch {
	case ok && r.Job == job.ID && r.Result != nil && job.Kind == pgcluster.JobRestore && r.Result.Error == "":
		if x.d.s.Op == nil {
			result := *r.Result
			result.Error = beginRestore(&x.d, job, result.Lineage)
			x.finish(result)
		}
	case ok && r.Job == job.ID && r.Result != nil:
		x.finish(*r.Result)
	case x.d.v.silentFor(job.Node) >= jobSilence:
		x.finish(pgcluster.JobResult{Error: fmt.Sprintf("%s fell silent", job.Node)})
	case job.Kind.BacksUp() && x.d.s.Primary.Access != AccessOpen: // one that hangs would keep it waiting
		x.finish(pgcluster.JobResult{Error: "the primary was closed meanwhile"})
	}
}

// finish ends the job. Of old runs the last good one of each kind stays.
func (x *scheduler) finish(result pgcluster.JobResult) {
	x.b.Runs = append(x.b.Runs, BackupRun{BackupJob: *x.b.Job, JobResult: result, Ended: x.d.v.Wall.UTC()})
	x.b.Job = nil
	if len(x.b.Runs) > maxRuns {
		i := slices.IndexFunc(x.b.Runs, func(r BackupRun) bool { _, good := x.b.Last(r.Repository, r.Kind); return good.ID != r.ID })
		x.b.Runs = slices.Delete(x.b.Runs, i, i+1)
	}
}

func (x *scheduler) beginDue() {
	if x.b.Plan == nil || x.d.s.Paused != nil || x.unready() != "" {
		return
	}
	for i := range x.b.Plan.Repositories {
		if kind := x.due(i + 1); kind != "" && x.begin(pgcluster.BackupJob{Kind: kind, Repository: i + 1}) == "" {
			return
		}
	}
}

// unready says why no job can begin, or "".
func (x *scheduler) unready() string {
	s := x.d.s
	r, ok := x.d.v.report(s.Primary.Node, x.d.p)
	switch {
	case s.Op != nil:
		return s.Op.underWay()
	case !ok || s.Primary.Access != AccessOpen:
		return "the cluster has no open primary"
	case r.Open != s.Primary.Epoch || r.Config < s.Settings.Version:
		return NotYet
	case s.Generation.ID != 0 && (r.Backups == nil || r.Backups.System != s.SystemID && r.Backups.Problem == ""):
		return NotYet // the repositories have to follow an upgrade first
	case slices.Contains(r.Pending, "archive_mode"):
		return "the primary archives no WAL before it is restarted: pgctl restart --all"
	}
	return ""
}

// due returns what the schedule wants of a repository now, or "". What was missed is made up for once.
func (x *scheduler) due(repository int) pgcluster.JobKind {
	plan, now := x.b.Plan, x.d.v.Wall
	_, full := x.b.Last(repository, pgcluster.JobFull)
	last, good := x.b.Last(repository, pgcluster.JobFull, pgcluster.JobIncremental)
	_, tested := x.b.Last(repository, pgcluster.JobTest)
	after := x.b.Since
	if gap := x.b.LastGap(repository); gap.To.After(after) {
		after = gap.To
	}
	n := len(x.b.Abandoned)
	switch {
	case x.resting(repository, pgcluster.JobFull, pgcluster.JobIncremental):
	case full.Began.Before(plan.LastTurn(plan.FullEvery, now)) || (n > 0 && full.Began.Before(x.b.Abandoned[n-1].At) && x.b.Abandoned[n-1].At.Before(now)):
		return pgcluster.JobFull
	case last.Failure() != "": // somebody has asked for it
		return last.Kind
	case good.Began.Before(plan.LastTurn(plan.Every, now)) || (good.Began.Before(after) && !after.After(now)):
		return pgcluster.JobIncremental
	case plan.TestEvery > 0 && tested.Began.Before(plan.LastTurn(plan.TestEvery, now)) && !x.resting(repository, pgcluster.JobTest):
		return pgcluster.JobTest
	}
	return ""
}

// resting reports whether it is too early for another try: the pause doubles with each failure in a row.
func (x *scheduler) resting(repository int, kinds ...pgcluster.JobKind) bool {
	last, good := x.b.Last(repository, kinds...)
	if last.Error == "" || last.Ended.Before(x.b.Since) {
		return false
	}
	pause, most := firstRetry/2, lastRetry
	if last.Kind == pgcluster.JobTest { // which costs a whole restore
		pause, most = 12*pause, 12*most
	}
	for _, r := range x.b.Runs {
		if r.ID > good.ID && r.Repository == repository && slices.Contains(kinds, r.Kind) {
			pause = min(2*pause, most)
		}
	}
	since := x.d.v.Wall.Sub(last.Ended)
	return since >= 0 && since < pause
}

// begin gives a job to a node, or says why none can do it.
func (x *scheduler) begin(job pgcluster.BackupJob) string {
	able := x.able(job.Kind)
	if len(able) == 0 {
		return x.nobody(job.Kind)
	}
	failed := func(id pgcluster.NodeID) uint64 { // when it failed last, since anybody has succeeded
		for _, r := range slices.Backward(x.b.Runs) {
			if r.Repository == job.Repository && r.Kind.BacksUp() == job.Kind.BacksUp() && (r.Error == "" || r.Node == id) {
				return r.ID * uint64(min(len(r.Error), 1))
			}
		}
		return 0
	}
	s := x.d.s
	job.Node = slices.MinFunc(able, func(a, b pgcluster.NodeID) int {
		return cmp.Or(cmp.Compare(failed(a), failed(b)), boolsDiffer(a == s.Primary.Node, b == s.Primary.Node),
			boolsDiffer(s.Sync.Durable.Has(a), s.Sync.Durable.Has(b)), cmp.Compare(a, b))
	})
	job.ID, job.Began = x.d.number(), x.d.v.Wall.UTC()
	x.b.Job = &job
	return ""
}

// able lists the nodes that could do a job.
func (x *scheduler) able(kind pgcluster.JobKind) []pgcluster.NodeID {
	up := x.d.v.Reports[x.d.s.Primary.Node].Report
	var out []pgcluster.NodeID
	for _, m := range x.d.s.dataMembers() {
		r, ok := x.d.v.report(m.ID, x.d.p)
		switch primary := m.ID == up.Node; {
		case !ok || r.Backups == nil || up.Backups == nil || r.Backups.Problem != "" || x.d.s.absent(m.ID) || m.Delay > 0 || m.Leaving:
		case !primary && !x.d.joinable(up, m.ID):
		case kind.BacksUp() && r.Backups.Tool != up.Backups.Tool: // the two would not talk
		case !kind.BacksUp() && !roomForCopy(r, up):
		case kind == pgcluster.JobTest && primary:
		case kind == pgcluster.JobRestore && m.NoFailover:
		default:
			out = append(out, m.ID)
		}
	}
	return out
}

func (x *scheduler) nobody(kind pgcluster.JobKind) string {
	switch kind {
	case pgcluster.JobTest:
		return "no standby that streams and reaches the repository has room for a copy of the data"
	case pgcluster.JobRestore:
		return "no node that reaches the repository has room for a second copy of the data: see xpd restore"
	case pgcluster.JobFull, pgcluster.JobIncremental:
	}
	return "no node reaches the repository: see pgctl doctor"
}

// roomForCopy reports whether the disk of r's data could hold those of the primary up once more.
func roomForCopy(r, up pgcluster.Report) bool {
	return !slices.ContainsFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == "data" && d.Free < pgcluster.RoomToRestore(up.DataBytes) })
}
