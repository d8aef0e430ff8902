package sitecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

type sitePromoteCmd struct {
	To     string `placeholder:"SITE" complete:"" help:"Site to promote. If that site is already active, nothing changes, so a script can safely repeat the command."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	DryRun bool   `help:"Show what may be lost without changing anything. Exit codes: 0 possible, 3 unknown, 4 refused."`
	failovercmd.ReplayFlag
	command.ReasonFlag
}

// Run promotes the standby site. The user must confirm by typing a name, because acknowledged writes may be lost.
func (c *sitePromoteCmd) Run(ctx context.Context, env *command.Env) error {
	// In an interrupted switchover, both sites are standby sites. The promotion then continues in the same direction.
	standby, err := findSite(ctx, env, func(s *failover.SiteStatus) bool {
		if c.To != "" {
			return s != nil && s.Name == c.To
		}
		return s.IsStandby() && !s.HandedOver
	})
	if err != nil {
		return err
	}
	switch s := standby.status.Site; {
	case c.To == "" || s == nil:
	case s.Name != c.To:
		return command.ExplainRefusal(fmt.Sprintf("no node of site %q responded: name that site's nodes with --server", c.To))
	case !s.IsStandby() && standby.status.Confirmed && standby.status.Primary != "":
		return env.Print(siteResult{SiteStatus: s}, fmt.Sprintf("site %s is already active; nothing was changed\n", s.Name))
	}
	plan, err := standby.fetchSitePlan(ctx, standby.Reader.PlanSitePromotion)
	switch {
	case err != nil:
		return err
	case c.DryRun:
		return standby.showSitePlan("forced promotion", plan, c.DescribeReplay(plan.MaxReplay))
	case plan.Refused != "":
		return command.ExplainRefusal(plan.Refused)
	}
	fmt.Fprint(env.Err, display.FormatWarnings(plan.Warnings), c.DescribeReplay(plan.MaxReplay))
	if !c.Yes && plan.From != env.Prompt(ctx, "Acknowledged writes that have not reached site %s will be LOST.\n"+
		"To continue, type the name of the site that you are abandoning, %s.\nName of the site: ", plan.To, plan.From) {
		return command.ErrAborted
	}
	ctx, cancel := env.WithTimeout(ctx, c.PromotionTimeout())
	defer cancel()
	now, err := c.promote(ctx, standby.Env, plan.To)
	if err != nil {
		return err
	}
	fmt.Fprint(env.Err, failovercmd.DescribePromotion(ctx, standby.Env))
	return env.Print(siteResult{now.Site, true}, promotionText(now))
}

// promote requests the promotion of the named site, and waits until that site accepts writes.
func (c *sitePromoteCmd) promote(ctx context.Context, env *command.Env, name string) (client.Cluster, error) {
	requestCtx, cancel := context.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	_, err := env.Writer.StartSitePromotion(requestCtx, wire.PromoteSiteRequest{Site: name, Reason: c.Reason, MaxReplay: c.ReplaySeconds()})
	if err := tolerateLostResponse(env, err); err != nil {
		return client.Cluster{}, err
	}
	fmt.Fprintf(env.Err, "promoting site %s\n", name)
	requested := time.Now()
	return awaitSiteOutcome(ctx, env, "site "+name+" accepted writes", func(ctx context.Context) (siteOutcome, error) {
		switch now, err := pollSite(ctx, env); {
		case err != nil:
			return siteOutcome{}, err
		case now.Site != nil && !now.Site.IsStandby():
			return checkTakeover(now), nil
		case now.Confirmed && time.Since(requested) >= command.ChangeTimeout:
			return siteOutcome{err: errors.New("the promotion did not take place\nCheck pgctl site status before you try again")}, nil
		}
		return siteOutcome{pending: "waiting for site " + name + " to begin"}, nil
	})
}

func promotionText(now client.Cluster) string {
	var b strings.Builder
	s := now.Site
	display.WriteWrapped(&b, "  ", "site %s is active and accepts writes; the primary is %s", s.Name, now.Primary)
	if s.Unfenced {
		display.WriteWrapped(&b, "  ", "WARNING: site %s was NOT fenced, and may still accept writes, of which only those to xpd can be recovered. Keep clients away from that site. "+
			"It stops at its first contact with site %s.", s.Peer, s.Name)
	} else {
		display.WriteWrapped(&b, "  ", "site %s was fenced: it accepts no writes, and rejoins as the standby site", s.Peer)
	}
	display.WriteWrapped(&b, "  ", "Changes that had not reached this site are undone: repeat any recent kill switch, change of a flag or a sink, and revocation of a token or a share link.")
	display.WriteWrapped(&b, "  ", "When site %s returns, xpd recovers its assignments, exposures, events and merges: see pgctl lost-writes.", s.Peer)
	b.WriteString("Run pgctl doctor to check the backups and the rest of this site.\n")
	return b.String()
}
