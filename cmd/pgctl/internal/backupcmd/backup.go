package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backup is the command pgctl backup, with its subcommands.
type Backup struct {
	List   backupListCmd `cmd:"" default:"1" help:"List backups, the backup plan and the restorable periods." detail:"Exit codes: 0 healthy, 1 a backup or restore test failed or is overdue, 3 unknown."`
	Set    BackupSet     `cmd:"" help:"Set the backup repositories, schedule and retention." detail:"Settings that you omit keep their current values."`
	Now    BackupCreate  `cmd:"" name:"create" aliases:"now" help:"Create a backup and wait for it to finish."`
	Test   BackupTest    `cmd:"" help:"Test a restore on a standby." detail:"xpd compares the restored copy with the standby, and then deletes the copy."`
	Cancel BackupCancel  `cmd:"" help:"Cancel the running backup, restore test or restore."`
	Kit    BackupKit     `cmd:"" help:"Write the recovery bundle for the loss of all hosts." detail:"Run this command on a cluster host, and store the file outside the cluster."`
	Off    BackupDisable `cmd:"" name:"disable" aliases:"off" help:"Disable backups. Existing backups are kept."`
}

// RepositoryTimeout limits a request that reads a backup repository.
const RepositoryTimeout = 75 * time.Second

// FetchBackupStatus returns the backup status. The error is errNoBackups if the cluster has no backup plan.
func FetchBackupStatus(ctx context.Context, e *command.Env) (failover.BackupStatus, error) {
	ctx, cancel := e.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	s, err := e.Reader.Backups().Status(ctx)
	if err != nil {
		return s, exitcode.Error{Code: exitcode.Unknown, Err: e.ExplainReadError(err)}
	}
	if s.Plan == nil {
		return s, errNoBackups
	}
	return s, nil
}

// errNoBackups means that backups are not enabled.
var errNoBackups = errors.New(failover.NoBackups)

type backupListCmd struct{}

// Run lists the backups, which a node reads from the repositories.
func (backupListCmd) Run(ctx context.Context, env *command.Env) error {
	s, err := FetchBackupStatus(ctx, env)
	if errors.Is(err, errNoBackups) {
		return errors.Join(env.Print(s, err.Error()+"\n"), exitcode.Error{Code: exitcode.Degraded})
	}
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, RepositoryTimeout)
	defer cancel()
	repositories, err := env.Writer.Backups().List(ctx)
	if err != nil {
		return exitcode.Error{Code: exitcode.Unknown, Err: env.ExplainReadError(err)}
	}
	now, err := env.FetchCluster(ctx)
	if err != nil {
		return exitcode.Error{Code: exitcode.Unknown, Err: env.ExplainReadError(err)}
	}
	findings := slices.DeleteFunc(now.Findings, func(f failover.Finding) bool { return !explain.IsAboutBackups(f.Code) })
	var b strings.Builder
	writeBackupPlan(&b, *s.Plan)
	// Notices and a missing or outdated recovery bundle (CodeKit) do not affect the exit code.
	healthy := !slices.ContainsFunc(findings, func(f failover.Finding) bool {
		return f.Severity != failover.SeverityNotice && f.Code != explain.CodeKit
	})
	for i, h := range repositories {
		lastTest, _ := s.Last(i+1, pgcluster.JobTest)
		writeRepositoryContents(&b, h, lastTest)
		healthy = healthy && h.Error == "" && reachesPresent(h)
	}
	if j := s.Job; j != nil {
		b.WriteString("\n")
		display.WriteWrapped(&b, "  ", "%s in progress on %s since %s: %s", jobName(j.Kind), j.Node, j.Began.Format(display.TimeLayout), cmp.Or(s.Step, "starting"))
	}
	for _, f := range findings {
		b.WriteString("\n")
		display.WriteWrapped(&b, "  ", "%s %s: %s", f.Code, strings.TrimSpace(string(f.Severity)+" "+string(f.Node)), f.Problem)
		display.WriteWrapped(&b, "  ", "  what to do: %s", f.Do)
	}
	err = env.Print(struct {
		failover.BackupStatus

		Repositories []pgcluster.Holdings `json:"repositories"`
		Findings     []failover.Finding   `json:"findings"`
	}{s, repositories, append([]failover.Finding{}, findings...)}, b.String())
	if err == nil && !healthy {
		return exitcode.Error{Code: exitcode.Degraded}
	}
	return err
}

// reachesPresent reports whether the current data can be restored from the repository whose contents are h. That is the case
// if its last restorable period (in Windows) has no end.
func reachesPresent(h pgcluster.Holdings) bool {
	return len(h.Windows) > 0 && h.Windows[len(h.Windows)-1].To.IsZero()
}

// writeBackupPlan writes the schedule, encryption and retention of a backup plan.
func writeBackupPlan(b *strings.Builder, p pgcluster.BackupPlan) {
	test, encryption := "no restore tests", "encrypted"
	if p.TestEvery > 0 {
		test = "a restore test every " + formatInterval(p.TestEvery)
	}
	if p.Unencrypted {
		encryption = "not encrypted"
	}
	// Only the weekday and the time of the schedule's start are shown, so any date serves as the reference.
	start := p.LastTurn(7*24*time.Hour, time.Unix(1<<30, 0))
	display.WriteWrapped(b, "  ", "a full backup every %s, an incremental backup every %s, %s, counted from %s; %s, retained for %s",
		formatInterval(p.FullEvery), formatInterval(p.Every), test, start.Format("Mon 15:04Z"), encryption, words.CountNoun(p.KeepDays, "day"))
}

func formatInterval(d time.Duration) string {
	if day := 24 * time.Hour; d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return explain.Lasted(d)
}

// writeRepositoryContents writes a repository's backups, restorable periods and WAL gaps. lastTest is the latest restore
// test. A failed test is always shown, and a successful test only while the tested backup is still restorable.
func writeRepositoryContents(b *strings.Builder, h pgcluster.Holdings, lastTest failover.BackupRun) {
	fmt.Fprintf(b, "\n%s\n", h.Repository)
	switch {
	case h.Error != "":
		display.WriteWrapped(b, "  ", "cannot read the repository %s", h.Error) // The error starts with "on NODE:".
		return
	case len(h.Backups) == 0:
		b.WriteString("no backup yet: nothing can be restored\n")
		return
	}
	rows := [][]string{{"BACKUP", "KIND", "ENDED", "DATA", "STORED"}}
	for _, x := range h.Backups {
		kind := string(x.Kind)[:4] // "full" or "incr"
		if x.Damaged {
			kind = "damaged"
		}
		if !x.Restorable() {
			kind = "unusable"
		}
		rows = append(rows, []string{x.Name, kind, x.Ended.Format(display.TimeLayout), display.FormatBytes(x.Bytes), display.FormatBytes(x.Stored)})
	}
	b.WriteString(output.FormatTable(rows))
	for _, w := range h.Windows {
		to := "now"
		if !w.To.IsZero() {
			to = w.To.Format(display.TimeLayout)
		}
		fmt.Fprintf(b, "restorable period: %s to %s\n", w.From.Format(display.TimeLayout), to)
	}
	var reported string
	for _, x := range h.Backups {
		if x.Missing.File != "" && x.Missing.File != reported {
			reported = x.Missing.File
			display.WriteWrapped(b, "  ", "gap: %s", explain.DescribeMissing(x.Missing))
		}
	}
	switch {
	case lastTest.Error != "":
		display.WriteWrapped(b, "  ", "the latest restore test failed at %s on %s: %s", lastTest.Ended.Format(display.TimeLayout), lastTest.Node, lastTest.Error)
	case slices.ContainsFunc(h.Backups, func(x pgcluster.Backup) bool { return x.Name == lastTest.Backup && x.Restorable() }):
		display.WriteWrapped(b, "  ", "%s", jobResultText(lastTest))
	}
}

func jobName(k pgcluster.JobKind) string {
	if k.BacksUp() {
		return string(k) + " backup"
	}
	return string(k)
}

func jobResultText(r failover.BackupRun) string {
	took := words.Elapsed(r.Ended.Sub(r.Began))
	if r.Kind == pgcluster.JobTest {
		return fmt.Sprintf("restore test passed at %s: %s restored %s in %s; the copy has the last day's %s, and amcheck found no corruption",
			r.Ended.Format(display.TimeLayout), r.Node, display.FormatBytes(r.Bytes), took, r.Found)
	}
	return fmt.Sprintf("%s created backup %s (%s) in %s", r.Node, r.Backup, display.FormatBytes(r.Bytes), took)
}

// AwaitJob reports the progress of a backup job and returns the job's result.
func AwaitJob(ctx context.Context, env *command.Env, job pgcluster.BackupJob) (failover.BackupRun, error) {
	var run failover.BackupRun
	step, lastShown := "", time.Time{}
	_, err := command.PollUntil(ctx, env, "the "+jobName(job.Kind)+" ended", env.Reader.Backups().Status, func(s failover.BackupStatus) (bool, string) {
		if i := slices.IndexFunc(s.Runs, func(r failover.BackupRun) bool { return r.ID == job.ID }); i >= 0 {
			run = s.Runs[i]
			return true, ""
		}
		isRunning := s.Job != nil && s.Job.ID == job.ID
		planChanged := s.Since.After(job.Began)
		if s.Plan == nil || (planChanged && !isRunning) {
			run = failover.BackupRun{BackupJob: job, JobResult: pgcluster.JobResult{Error: "the backup plan was changed while the job was running"}}
			return true, ""
		}
		// A step has the form "name: progress". Show a new name at once, but new progress only every five seconds.
		name, _, _ := strings.Cut(s.Step, ": ")
		shownName, _, _ := strings.Cut(step, ": ")
		isDue := name != shownName || time.Since(lastShown) > 5*time.Second
		if s.Step != "" && isDue {
			step, lastShown = s.Step, time.Now()
		}
		return false, strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", jobName(job.Kind), job.Node, step), ": ")
	})
	if err == nil && run.Error != "" {
		err = fmt.Errorf("the %s failed on %s: %s", jobName(job.Kind), job.Node, run.Error)
	}
	return run, err
}

// runJobs runs one job per repository, and prints the results. If another job is in progress, runJobs waits for that job first.
func runJobs(ctx context.Context, env *command.Env, kind pgcluster.JobKind, reason string) error {
	s, err := FetchBackupStatus(ctx, env)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, command.RecloneTimeout)
	defer cancel()
	var runs []failover.BackupRun
	var text strings.Builder
	var failures []error
	for i, repository := range s.Plan.Repositories {
		job, err := beginJob(ctx, env, kind, i+1, reason)
		if err != nil { // Continue, because the next repository may still work.
			failures = append(failures, fmt.Errorf("%s: %w", repository, err))
			continue
		}
		run, err := AwaitJob(ctx, env, job)
		if runs, failures = append(runs, run), append(failures, err); err == nil {
			display.WriteWrapped(&text, "  ", "%s", jobResultText(run))
		}
	}
	if len(runs) == 0 {
		return errors.Join(failures...)
	}
	return errors.Join(append(failures, env.Print(runs, text.String()))...)
}

// beginJob starts a job in the given repository, numbered from 1. It waits for a running job to end, and retries for up
// to command.ChangeTimeout while the primary is not ready.
func beginJob(ctx context.Context, env *command.Env, kind pgcluster.JobKind, repository int, reason string) (pgcluster.BackupJob, error) {
	for since := time.Now(); ; {
		requestCtx, cancel := context.WithTimeout(ctx, command.ChangeTimeout)
		status, err := env.Writer.Backups().Begin(requestCtx, kind, repository, reason)
		cancel()
		if err == nil {
			return *status.Job, nil
		}
		switch p, refused := errors.AsType[*client.Problem](err); {
		case refused && strings.HasPrefix(p.Detail, failover.Busy):
			if s, err := FetchBackupStatus(ctx, env); err == nil && s.Job != nil {
				_, _ = AwaitJob(ctx, env, *s.Job) // The other job's result does not concern this command.
			}
			since = time.Now()
		case refused && p.Detail == failover.NotYet && time.Since(since) < command.ChangeTimeout:
			select {
			case <-ctx.Done():
			case <-time.After(command.PollInterval):
			}
		default:
			return pgcluster.BackupJob{}, command.ExplainChangeError(err)
		}
	}
}

// BackupCreate is the command pgctl backup create, which starts a backup.
type BackupCreate struct {
	Full bool `help:"Create a full backup instead of an incremental backup."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run creates a backup and waits for it to finish.
func (c *BackupCreate) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return dryRunBackups(ctx, env, "create a backup in every repository", false)
	}
	if c.Full {
		return runJobs(ctx, env, pgcluster.JobFull, c.Reason)
	}
	return runJobs(ctx, env, pgcluster.JobIncremental, c.Reason)
}

// BackupTest is the command pgctl backup test, which starts a restore test.
type BackupTest struct {
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run starts a restore test and waits for it to finish.
func (c *BackupTest) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return dryRunBackups(ctx, env, "test a restore from every repository", false)
	}
	return runJobs(ctx, env, pgcluster.JobTest, c.Reason)
}

// BackupCancel is the command pgctl backup cancel, which cancels the running job.
type BackupCancel struct {
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run cancels the running job.
func (c *BackupCancel) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return dryRunBackups(ctx, env, "cancel the running job", true)
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	s, err := env.Writer.Backups().Cancel(ctx, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(s, "canceled the job; scheduled jobs are retried unless the cluster is paused\n")
}

// archiveCurrentWAL tries to archive all current WAL to every repository, as a side effect of a restore preview. It ignores
// failures.
func archiveCurrentWAL(ctx context.Context, env *command.Env) {
	const timeout = 10 * time.Second // The timeout is short, because the user may be dropping a repository that is down or hangs.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range pgcluster.MaxRepositories {
		wg.Go(func() { _, _ = env.Writer.Backups().Preview(ctx, i+1, pgcluster.RestoreTarget{}) })
	}
	wg.Wait()
}

// BackupDisable is the command pgctl backup disable, which turns backups off.
type BackupDisable struct {
	Yes bool `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run disables backups after a confirmation.
func (c *BackupDisable) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		return dryRunBackups(ctx, env, "disable backups", false)
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Disable backups?\nChanges made from now on cannot be restored."); err != nil {
			return err
		}
	}
	archiveCurrentWAL(ctx, env)
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	s, err := env.Writer.Backups().End(ctx, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(s, "backups are disabled; existing backups are kept until you delete them yourself\n"+
		"Run pgctl restart --all to turn off archive_mode.\n")
}

// dryRunBackups is like DryRun, for a change that requires a backup plan and, with needsJob, a running job.
func dryRunBackups(ctx context.Context, e *command.Env, action string, needsJob bool) error {
	s, err := FetchBackupStatus(ctx, e)
	if err != nil {
		return err
	}
	return e.DryRun(ctx, action, func(client.Cluster) string {
		return command.RefusalIf(needsJob && s.Job == nil, "no backup, restore test or restore is running")
	})
}
