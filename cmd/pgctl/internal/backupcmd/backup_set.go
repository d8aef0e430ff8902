package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// BackupSet is the command pgctl backup set, which configures backups.
type BackupSet struct {
	Repository   []string `sep:"none" placeholder:"LOCATION" help:"Backup repository: s3://BUCKET/PREFIX with ?region=NAME or ?endpoint=HOST:PORT, or a directory that all hosts share. Repeat the flag for a second repository. Each host reads backup-passphrase, s3.id and s3.secret from its credentials file."`
	RepositoryCA string   `name:"repository-ca" type:"existingfile" placeholder:"FILE" help:"CA certificate of an S3 endpoint that the hosts do not already trust."`
	Unencrypted  bool     `help:"Do not encrypt the repositories given with --repository."`

	FullEvery  *dayDuration `placeholder:"INTERVAL" help:"Interval between full backups, such as 7d."`
	Every      *dayDuration `placeholder:"INTERVAL" help:"Interval between incremental backups, such as 6h."`
	TestEvery  *dayDuration `placeholder:"INTERVAL" help:"Interval between restore tests, such as 7d. 0 disables the tests."`
	At         string       `placeholder:"TIME" help:"Weekday and UTC time from which the intervals count, such as 'Sun 02:00'."`
	KeepDays   *int         `placeholder:"DAYS" help:"Retention period for point-in-time recovery. Older backups are deleted."`
	MaxWaiting *uint        `name:"max-waiting-mb" placeholder:"MB" help:"Maximum WAL to queue for an unreachable repository. Beyond this limit, xpd discards WAL. 0 means 20% of the disk."`

	ReplaceArchive bool `help:"Replace the cluster's existing archive_command, which then no longer runs."`
	IfChanged      bool `help:"Do nothing if the plan is unchanged. By default, xpd tests the plan again and creates a backup."`
	Yes            bool `short:"y" help:"Do not prompt before dropping a repository or restarting PostgreSQL. The first backup plan requires a restart."`
	command.DryRunFlag
	command.ReasonFlag
}

// dayDuration is a duration flag that also accepts days, such as 7d.
type dayDuration time.Duration

// UnmarshalText reads 7d, 6h or 30m.
func (s *dayDuration) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	if days, ok := strings.CutSuffix(string(text), "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		d = time.Duration(n) * 24 * time.Hour
	}
	if err != nil {
		return fmt.Errorf("invalid interval %q: use a value such as 7d, 6h or 30m", text)
	}
	*s = dayDuration(d)
	return nil
}

// buildPlan applies the flags to the current plan, or to the default plan if old is nil.
func (c *BackupSet) buildPlan(old *pgcluster.BackupPlan) (pgcluster.BackupPlan, error) {
	p := pgcluster.UsualBackupPlan()
	if old != nil {
		p = *old
	}
	if err := c.applyRepositoryFlags(&p); err != nil {
		return p, err
	}
	for to, from := range map[*time.Duration]*dayDuration{&p.FullEvery: c.FullEvery, &p.Every: c.Every, &p.TestEvery: c.TestEvery} {
		if from != nil {
			*to = time.Duration(*from)
		}
	}
	if c.KeepDays != nil {
		p.KeepDays = *c.KeepDays
	}
	if c.MaxWaiting != nil {
		p.MaxWaiting = uint64(min(*c.MaxWaiting, 1<<30)) << 20 // The cap prevents an overflow in the conversion from MB to bytes.
	}
	if c.At != "" {
		var err error
		if p.At, err = parseWeekTime(c.At); err != nil {
			return p, err
		}
	}
	return p, p.Check()
}

// applyRepositoryFlags sets the repositories of p from the flags. A repository that p already has keeps its CA
// certificate, unless --repository-ca replaces the certificate.
func (c *BackupSet) applyRepositoryFlags(p *pgcluster.BackupPlan) error {
	old := p.Repositories
	if len(c.Repository) == 0 && (old == nil || c.Unencrypted) {
		return errors.New("--repository is required: give s3://BUCKET/PREFIX, or a directory that all hosts share")
	}
	if p.Repositories = slices.Clone(old); len(c.Repository) > 0 {
		p.Repositories, p.Unencrypted = nil, c.Unencrypted
	}
	for _, text := range c.Repository {
		r, err := pgcluster.ParseRepository(text)
		if err != nil {
			return fmt.Errorf("--repository: %w", err)
		}
		if i := slices.IndexFunc(old, r.SamePlace); i >= 0 {
			r.CA = old[i].CA
		}
		p.Repositories = append(p.Repositories, r)
	}
	if c.RepositoryCA == "" {
		return nil
	}
	ca, err := os.ReadFile(c.RepositoryCA)
	for i, r := range p.Repositories {
		if r.Endpoint != "" {
			p.Repositories[i].CA = string(ca)
		}
	}
	return err
}

// parseWeekTime converts a time such as 'Sun 02:00' to an offset from the start of Sunday. The day defaults to Sunday.
func parseWeekTime(text string) (time.Duration, error) {
	words := append([]string{"sun"}, strings.Fields(strings.ToLower(strings.TrimSuffix(text, "Z")))...)
	name := words[max(0, len(words)-2)]
	clock, err := time.Parse("15:04", words[len(words)-1])
	for day := time.Sunday; day <= time.Saturday && err == nil && len(words) <= 3; day++ {
		if len(name) >= 3 && strings.HasPrefix(strings.ToLower(day.String()), name) {
			return time.Duration(int(day)*24+clock.Hour())*time.Hour + time.Duration(clock.Minute())*time.Minute, nil
		}
	}
	return 0, fmt.Errorf("invalid --at %q: use a weekday and a UTC time, such as 'Sun 02:00'", text)
}

// Run has the nodes test and adopt the plan, and restarts PostgreSQL in both sites if WAL archiving is not yet enabled.
func (c *BackupSet) Run(ctx context.Context, env *command.Env) error {
	s, err := FetchBackupStatus(ctx, env)
	if err != nil && !errors.Is(err, errNoBackups) {
		return err
	}
	plan, err := c.buildPlan(s.Plan)
	if err != nil {
		return err
	}
	if c.IfChanged && s.Plan != nil && reflect.DeepEqual(*s.Plan, plan) {
		if c.DryRun {
			return env.DryRun(ctx, "keep the current backup plan")
		}
		// The Ansible role backups matches this text to detect that nothing changed.
		return errors.Join(c.restartForArchiving(ctx, env), env.Print(s, "that is the plan already\n"))
	}
	if s.Plan == nil && !c.ReplaceArchive {
		if err := checkNoCustomArchiving(ctx, env); err != nil {
			return err
		}
	}
	if c.DryRun {
		return dryRunBackupPlan(ctx, env, plan, s.Plan == nil)
	}
	if err := c.retireRepositories(ctx, env, s.Plan, plan); err != nil {
		return err
	}
	if s, err = proposePlan(ctx, env, plan, c.Reason); err != nil {
		return err
	}
	var b strings.Builder
	writeBackupPlan(&b, plan)
	for _, version := range s.Tools { // the versions of the backup tool on the nodes
		if warning := explain.WeakKeys(plan, version); warning != "" {
			display.WriteWrapped(&b, "  ", "warning: %s; %s", warning, explain.UpgradeTool)
		}
	}
	if err := c.restartForArchiving(ctx, env); err != nil {
		return fmt.Errorf("the backup plan is set, but backups do not start until you run pgctl restart --all: %w", err)
	}
	b.WriteString("A backup starts automatically. Run pgctl backup list to see its progress.\n")
	if s.Kit == "" { // No recovery bundle has been written yet.
		b.WriteString("Next, run pgctl backup kit FILE on a host, and store FILE outside the cluster.\n")
	}
	return env.Print(s, b.String())
}

// dryRunBackupPlan describes a backup plan and what only the real command does. isFirst is true if the cluster has no plan yet.
func dryRunBackupPlan(ctx context.Context, env *command.Env, plan pgcluster.BackupPlan, isFirst bool) error {
	var b strings.Builder
	writeBackupPlan(&b, plan)
	err := env.DryRun(ctx, fmt.Sprintf("back up to %v: %s", plan.Repositories, strings.Join(strings.Fields(b.String()), " ")))
	if err != nil || env.JSON {
		return err
	}
	notes := "Only the real command checks the repository and the credentials.\n"
	if isFirst {
		notes += "The first backup plan restarts PostgreSQL, unless archive_mode is already on.\n"
	}
	_, err = fmt.Fprint(env.Out, notes)
	return err
}

// retireRepositories asks for confirmation and then archives the latest WAL, if the plan next drops a repository of the plan
// old. Otherwise it does nothing.
func (c *BackupSet) retireRepositories(ctx context.Context, env *command.Env, old *pgcluster.BackupPlan, next pgcluster.BackupPlan) error {
	if old == nil {
		return nil
	}
	dropped := slices.DeleteFunc(slices.Clone(old.Repositories), func(r pgcluster.Repository) bool { return slices.ContainsFunc(next.Repositories, r.SamePlace) })
	if len(dropped) == 0 {
		return nil
	}
	if !c.Yes {
		const question = "Stop backing up to %v?\nThe existing backups are kept. To restore them, you need pgctl restore --kit\n" +
			"and a recovery bundle of the current backup plan."
		if err := env.Confirm(ctx, question, dropped); err != nil {
			return err
		}
	}
	archiveCurrentWAL(ctx, env)
	return nil
}

// checkNoCustomArchiving returns an error if a node has its own archive_command or archive_library, which the backup
// plan would replace. The command "true" does not count, because xpd itself sets that no-op after backups are disabled.
func checkNoCustomArchiving(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(ctx)
	if err != nil {
		return env.ExplainReadError(err)
	}
	for _, m := range now.Members {
		node, err := env.NodeClient(m, env.Direct)
		if err != nil || m.Witness || command.FindNode(now, m.ID).State == failover.StateSilent {
			continue
		}
		running, _ := node.NodeSettings(ctx) // An unreachable node yields no settings and is skipped.
		for _, s := range running.Settings {
			isArchiver := s.Name == "archive_command" || s.Name == "archive_library"
			isCustom := s.Written != "" && s.Written != "true"
			if isArchiver && isCustom {
				return fmt.Errorf("%s has its own %s, which the backup plan would disable: use --replace-archive to continue anyway", m.ID, s.Name)
			}
		}
	}
	return nil
}

// proposePlan submits a backup plan and waits until the nodes have tested it.
func proposePlan(ctx context.Context, env *command.Env, plan pgcluster.BackupPlan, reason string) (failover.BackupStatus, error) {
	requestCtx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	s, err := env.Writer.Backups().Propose(requestCtx, plan, reason)
	if err != nil {
		return s, command.ExplainChangeError(err)
	}
	ctx, cancel = env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	proposal := *s.Proposed
	s, err = command.PollUntil(ctx, env, "every node had tested the backup plan", env.Reader.Backups().Status, func(s failover.BackupStatus) (bool, string) {
		p := s.Proposed
		planChanged := !s.Since.Before(proposal.At)
		superseded := p != nil && p.ID > proposal.ID
		refused := p != nil && p.ID == proposal.ID && p.Refusal != ""
		return planChanged || superseded || refused, "waiting for every node to test the repository"
	})
	switch {
	case err != nil:
		return s, err
	case s.Proposed != nil && s.Proposed.ID == proposal.ID:
		return s, fmt.Errorf("the backup plan failed its test: %s\nNothing was changed", s.Proposed.Refusal)
	case s.Plan == nil || !reflect.DeepEqual(*s.Plan, plan):
		return s, errors.New("another user has set a different backup plan in the meantime: see pgctl backup list")
	}
	return s, nil
}
