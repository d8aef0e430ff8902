package sitecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

type siteSwitchoverCmd struct {
	To     string `placeholder:"SITE" complete:"" help:"Site to make active. If that site is already active, nothing changes, so a script can safely repeat the command."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	DryRun bool   `help:"Show the plan without changing anything. Exit codes: 0 possible, 3 unknown, 4 refused."`
	Force  bool   `help:"Switch over even if nodes of the standby site have full disks or cannot archive WAL."`
	command.ReasonFlag

	WaitForTransactions time.Duration `placeholder:"DURATION" help:"Wait up to this long until no transaction has been open for a second. If one remains, change nothing."`
}

// Run swaps the roles of the sites, and waits until either site accepts writes.
func (c *siteSwitchoverCmd) Run(ctx context.Context, env *command.Env) error {
	if c.WaitForTransactions < 0 {
		return fmt.Errorf("--wait-for-transactions must not be negative, but is %s", c.WaitForTransactions)
	}
	active, err := findActiveSite(ctx, env)
	if err != nil {
		return err
	}
	switch s := active.status.Site; {
	case c.To != "" && c.To != s.Name && c.To != s.Peer:
		return command.ExplainRefusal(fmt.Sprintf("the cluster has no site %q: its sites are %s and %s", c.To, s.Name, s.Peer))
	case s.IsStandby():
		return command.ExplainRefusal("a site switchover is already running")
	case c.To == s.Name && !active.status.Confirmed:
		return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("cannot confirm that site %s is active: %s has no contact with a Raft leader", s.Name, active.status.SeenBy)}
	case c.To == s.Name:
		return env.Print(siteResult{SiteStatus: s}, fmt.Sprintf("site %s is already active; nothing was changed\n", s.Name))
	}
	fetch := active.Reader.PlanSiteSwitchover
	if c.Force {
		fetch = active.Reader.PlanForcedSiteSwitchover
	}
	plan, err := active.fetchSitePlan(ctx, fetch)
	switch {
	case err != nil:
		return err
	case c.DryRun:
		return active.showSitePlan("site switchover", plan, "")
	case plan.Refused != "":
		return command.ExplainRefusal(plan.Refused)
	}
	if err := c.confirm(ctx, active.Env, plan); err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	switchover, err := startSiteSwitchover(ctx, active, wire.SwitchSiteRequest{Reason: c.Reason, Force: c.Force})
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Err, "site switchover from %s to %s\n", plan.From, plan.To)
	now, err := awaitSiteOutcome(ctx, env, "the site switchover ended", switchover.checkOutcome)
	if err != nil {
		return err
	}
	return env.Print(siteResult{now.Site, true}, fmt.Sprintf("site %s is active and accepts writes; the primary is %s\nsite %s is now the standby site\n", plan.To, now.Primary, plan.From))
}

// confirm shows what the switchover would lose, asks for confirmation, and then waits for long transactions if requested.
func (c *siteSwitchoverCmd) confirm(ctx context.Context, env *command.Env, plan failover.SitePlan) error {
	impact := failovercmd.FetchImpact(ctx, env)
	// The primary's own list of unlogged tables is more recent than the plan's.
	warnings := slices.DeleteFunc(plan.Warnings, func(w string) bool { return len(impact.Unlogged) > 0 && strings.HasPrefix(w, "these unlogged tables") })
	fmt.Fprint(env.Err, display.FormatWarnings(warnings), impact.DescribeEmptiedTables())
	if c.WaitForTransactions == 0 {
		fmt.Fprint(env.Err, impact.DescribeTransactions())
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Move the active role from site %s to site %s?\nWrites pause briefly.", plan.From, plan.To); err != nil {
			return err
		}
	}
	if c.WaitForTransactions > 0 {
		return failovercmd.AwaitNoLongTransactions(ctx, env, c.WaitForTransactions)
	}
	return nil
}

func (s site) fetchSitePlan(ctx context.Context, fetch func(context.Context) (failover.SitePlan, error)) (failover.SitePlan, error) {
	ctx, cancel := s.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	plan, err := fetch(ctx)
	if err != nil {
		return plan, s.ExplainReadError(err)
	}
	return plan, nil
}

// showSitePlan prints the plan and the note for --dry-run, and returns the same exit codes as pgctl plan.
func (s site) showSitePlan(action string, plan failover.SitePlan, note string) error {
	var b strings.Builder
	var exit error
	if plan.Refused != "" {
		display.WriteWrapped(&b, "  ", "%s refused: %s", action, plan.Refused)
		exit = exitcode.Error{Code: exitcode.Failed}
	} else {
		display.WriteWrapped(&b, "  ", "%s: site %s would take over from site %s", action, plan.To, plan.From)
	}
	b.WriteString(display.FormatWarnings(plan.Warnings) + note)
	if s.status.Confirmed {
		display.WriteWrapped(&b, "  ", "this plan uses the cluster state that %s reports; nothing was changed", s.status.SeenBy)
	} else {
		display.WriteWrapped(&b, "  ", clustertext.UnconfirmedFormat, s.status.SeenBy)
		exit = exitcode.Error{Code: exitcode.Unknown}
	}
	if err := s.Print(plan, b.String()); err != nil {
		return err
	}
	return exit
}

// siteOutcome is the result of one check of a site switchover or a promotion.
type siteOutcome struct {
	pending string         // what is still happening; "" once the operation has ended
	err     error          // why the operation has failed
	active  client.Cluster // the status of the new active site
}

// awaitSiteOutcome shows the progress that check reports, and returns the status of the new active site.
func awaitSiteOutcome(ctx context.Context, env *command.Env, goal string, check func(context.Context) (siteOutcome, error)) (client.Cluster, error) {
	outcome, err := command.PollUntil(ctx, env, goal, check, func(o siteOutcome) (bool, string) { return o.pending == "", o.pending })
	if err != nil {
		return client.Cluster{}, err
	}
	return outcome.active, outcome.err
}

// checkTakeover returns the outcome for a site that has become active.
func checkTakeover(now client.Cluster) siteOutcome {
	isIdle := now.Confirmed && now.Op == nil
	if isIdle && now.Site.Open && now.Level != failover.LevelNoWrites {
		return siteOutcome{active: now}
	}
	return siteOutcome{pending: describeSitePhase(now)}
}

func describeSitePhase(now client.Cluster) string {
	if now.Op == nil && now.Primary != "" && !now.Site.Open {
		return fmt.Sprintf("site %s: opening %s to clients", now.Site.Name, now.Primary)
	}
	if now.Op == nil {
		return fmt.Sprintf("site %s: writes are %s", now.Site.Name, now.Writes)
	}
	if now.Op.Replay.IsRunning() {
		return failovercmd.DescribeRunningReplay(now.Op.Replay)
	}
	return strings.TrimSpace(fmt.Sprintf("site %s: %s %s", now.Site.Name, now.Op.Phase, now.Op.To))
}

// siteSwitchover follows a requested switchover in both sites. It relies on the site term and the history, because the
// response with the operation may have been lost.
type siteSwitchover struct {
	from, to  *command.Env
	before    *failover.SiteStatus // as seen from the site that was active
	history   []failover.Event     // that site's events before the request
	requested time.Time
}

// startSiteSwitchover requests the switchover. If the response is lost, it succeeds without repeating the request.
func startSiteSwitchover(ctx context.Context, active site, request wire.SwitchSiteRequest) (*siteSwitchover, error) {
	standby, err := active.WithPeerSite(active.status.Site)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	history, err := active.Reader.ClusterHistory(ctx, command.MaxEvents)
	if err != nil {
		return nil, active.ExplainReadError(err)
	}
	_, err = active.Writer.StartSiteSwitchover(ctx, request)
	return &siteSwitchover{from: active.Env, to: standby, before: active.status.Site, history: history, requested: time.Now()}, tolerateLostResponse(active.Env, err)
}

// tolerateLostResponse returns an error only for a change that certainly had no effect.
func tolerateLostResponse(e *command.Env, err error) error {
	switch {
	case errors.Is(err, failover.ErrUncertain):
		fmt.Fprintln(e.Err, "the response was lost; checking whether the cluster has accepted the request")
	case err != nil:
		return command.ExplainChangeError(err)
	}
	return nil
}

func (s *siteSwitchover) checkOutcome(ctx context.Context) (siteOutcome, error) {
	target, targetErr := pollSite(ctx, s.to)
	targetIsActive := targetErr == nil && target.Site != nil && !target.Site.IsStandby()
	if targetIsActive && target.Site.Term > s.before.Term {
		return checkTakeover(target), nil
	}
	old, err := pollSite(ctx, s.from)
	switch {
	case err != nil:
		return siteOutcome{}, err
	case old.Site == nil:
		return siteOutcome{err: errNoSecondSite}, nil
	case !old.Site.IsStandby():
		return s.checkRollback(ctx, old)
	case targetErr != nil && old.Site.Open: // pgctl cannot reach the new active site, but the former active site can.
		old.Primary = old.Site.Primary
		return siteOutcome{active: old}, nil
	}
	return siteOutcome{pending: fmt.Sprintf("site %s has handed over; waiting for site %s", s.before.Name, s.before.Peer)}, nil
}

// checkRollback returns the outcome while the site with the status old is still active.
func (s *siteSwitchover) checkRollback(ctx context.Context, old client.Cluster) (siteOutcome, error) {
	ctx, cancel := context.WithTimeout(ctx, command.RequestTimeout)
	defer cancel()
	events, err := s.from.Reader.ClusterHistory(ctx, command.RecentEvents)
	if err != nil {
		return siteOutcome{}, err
	}
	aborted := slices.IndexFunc(events, func(e failover.Event) bool {
		return e.Kind == "aborted" && !slices.ContainsFunc(s.history, func(known failover.Event) bool { return known.At.Equal(e.At) })
	})
	const rolledBack = "the site switchover was rolled back: "
	state := fmt.Sprintf("Site %s is still active, and writes are %s", old.Site.Name, old.Writes)
	isOverdue := time.Since(s.requested) >= command.ChangeTimeout
	switch {
	case aborted >= 0 && (checkTakeover(old).pending == "" || isOverdue):
		return siteOutcome{err: fmt.Errorf("%s%s\n%s", rolledBack, strings.TrimPrefix(events[aborted].Reason, rolledBack), state)}, nil
	case aborted >= 0:
		return siteOutcome{pending: "rolling back; " + describeSitePhase(old)}, nil
	case old.Op != nil:
		return siteOutcome{pending: describeSitePhase(old)}, nil
	case old.Confirmed && isOverdue:
		return siteOutcome{err: fmt.Errorf("the site switchover did not take place: run pgctl history to see why\n%s", state)}, nil
	}
	return siteOutcome{pending: "waiting for site " + old.Site.Name + " to begin"}, nil
}
