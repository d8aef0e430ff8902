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
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	siteFormTimeout  = 30 * time.Second // for the nodes of a new site to start and elect a Raft leader
	siteFormInterval = time.Second      // between attempts to add such a site
)

// Site manages the second site of a cluster.
type Site struct {
	Status     siteStatusCmd     `cmd:"" help:"Show the roles of the two sites and the replication lag." detail:"Exit codes: 0 healthy or no second site, 1 degraded, 2 writes blocked, 3 unknown."`
	Add        siteAddCmd        `cmd:"" aliases:"create" help:"Add a standby site." detail:"Start the new nodes first, with xpd run --standby-site. If the site is already added, this command only waits until the site is ready."`
	Remove     siteRemoveCmd     `cmd:"" aliases:"delete" help:"Stop replicating to the standby site."`
	Switchover siteSwitchoverCmd `cmd:"" help:"Swap the roles of the two sites without data loss." detail:"Run this command in either site. It fails if the switchover is rolled back."`
	Promote    sitePromoteCmd    `cmd:"" help:"Promote the standby site, which may lose acknowledged writes." detail:"Use this command only if the active site is lost. Run it in the standby site."`
}

type siteStatusCmd struct{}

// Run prints the status of the sites. The exit code ignores problems that concern only one node.
func (*siteStatusCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(ctx)
	switch {
	case err != nil:
		return err
	case now.Site == nil && !now.Confirmed:
		return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("%s knows no second site, but has no contact with a Raft leader\nRun pgctl why to see which nodes are missing", now.SeenBy)}
	case now.Site == nil:
		return env.Print(struct{}{}, errNoSecondSite.Error()+"\n")
	}
	if err := env.Print(now.Site, siteText(now)); err != nil {
		return err
	}
	if code := exitcode.ForStatus(now); code > exitcode.Degraded || slices.ContainsFunc(now.Findings, isSiteFinding) {
		return exitcode.Error{Code: max(code, exitcode.Degraded)}
	}
	return nil
}

type siteAddCmd struct {
	Member string `arg:"" complete:"" help:"Any node of the new site, as NAME=HOST[:HTTP]."`
	Name   string `placeholder:"SITE" help:"Name for the active site (default: its earlier name, or main)."`
	NoWait bool   `help:"Do not wait until the site streams and can take over."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// siteResult is the JSON result of a command that does nothing if the sites are already as requested.
type siteResult struct {
	*failover.SiteStatus

	Changed bool `json:"changed"`
}

// Run adds the site, unless the cluster already has it, and waits until the site could take over.
func (c *siteAddCmd) Run(ctx context.Context, env *command.Env) error {
	m, err := pgcluster.ParseMember(c.Member)
	if err != nil {
		return err
	}
	if err := pgcluster.CheckSiteName(c.Name); err != nil && c.Name != "" {
		return fmt.Errorf("invalid --name: %w", err)
	}
	own, err := findSite(ctx, env, isActiveSite)
	if err != nil {
		return err
	}
	result := siteResult{own.status.Site, !hasPeerNode(own.status.Site, m.ID)}
	switch {
	case c.DryRun && !result.Changed:
		return own.DryRun(ctx, "wait for site "+result.Peer+", which is already added")
	case c.DryRun:
		return own.DryRun(ctx, "contact "+string(m.ID)+" and add its standby site", command.RequireActiveSite, command.RequireNewName(m.ID), func(now client.Cluster) string {
			return command.RefusalIf(now.Site != nil, "the cluster already has a standby site, and supports only one: run pgctl site remove first")
		})
	}
	ctx, cancel := env.WithTimeout(ctx, command.RecloneTimeout)
	defer cancel()
	outcome := "is already part of the cluster"
	if result.Changed {
		if result.SiteStatus, err = c.addSite(ctx, own.Env); err != nil {
			return command.ExplainChangeError(err)
		}
		outcome = "was added as the standby site"
	}
	if !c.NoWait {
		if result.SiteStatus, err = awaitStandbySite(ctx, own.Env); err != nil {
			return err
		}
	}
	fmt.Fprint(env.Err, display.FormatWarnings(result.Missing))
	return env.Print(result, fmt.Sprintf("site %s %s\nsite replication: %s\n", result.Peer, outcome, clustertext.DescribeSiteStream(result.SiteStatus)))
}

func hasPeerNode(s *failover.SiteStatus, id pgcluster.NodeID) bool {
	return s != nil && !s.Removed && slices.ContainsFunc(s.PeerNodes, func(n explain.SiteAddress) bool { return n.ID == id })
}

// addSite sends the request, and repeats it while the nodes of the new site may still be starting.
func (c *siteAddCmd) addSite(ctx context.Context, env *command.Env) (*failover.SiteStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, siteFormTimeout+command.ChangeTimeout)
	defer cancel()
	for began, first := time.Now(), true; ; first = false {
		answer, err := env.Writer.AddSite(ctx, wire.AddSiteRequest{Member: c.Member, Name: c.Name, Reason: c.Reason})
		p, responded := errors.AsType[*client.Problem](err)
		if !responded || !strings.Contains(p.Detail, wire.StartSiteAdvice) || time.Since(began) >= siteFormTimeout {
			return answer.Site, err
		}
		if first {
			fmt.Fprintln(env.Err, "waiting for the nodes of the new site to start")
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(siteFormInterval):
		}
	}
}

// awaitStandbySite waits until the standby site streams and nothing blocks a takeover.
func awaitStandbySite(ctx context.Context, env *command.Env) (*failover.SiteStatus, error) {
	fetch := func(ctx context.Context) (client.Cluster, error) { return pollSite(ctx, env) }
	now, err := command.PollUntil(ctx, env, "the standby site was ready", fetch, func(now client.Cluster) (bool, string) {
		switch s := now.Site; {
		case s == nil:
			return false, fmt.Sprintf("%s has not received the change yet", now.SeenBy)
		case !s.Reachable:
			return false, "waiting for contact with site " + s.Peer
		case s.Relay == "":
			return false, "the standby site is choosing its relay"
		case !s.Streaming:
			return false, fmt.Sprintf("the relay %s is copying the data or catching up", s.Relay)
		default:
			return len(s.Blockers) == 0, "streaming, but " + strings.Join(s.Blockers, "; ")
		}
	})
	return now.Site, err
}

type siteRemoveCmd struct {
	Yes bool `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run removes the standby site. It asks for confirmation, because adding the site again copies all data.
func (c *siteRemoveCmd) Run(ctx context.Context, env *command.Env) error {
	own, err := findSite(ctx, env, isActiveSite)
	switch {
	case err != nil:
		return err
	case own.status.Site == nil:
		return command.ExplainRefusal("the cluster has no second site")
	case own.status.Site.IsStandby():
		return command.ExplainRefusal(command.RequireActiveSite(own.status))
	}
	name := own.status.Site.Peer
	if c.DryRun {
		return own.DryRun(ctx, "remove the standby site "+name)
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Remove the standby site %s?\nThe site can no longer take over, and adding it again copies all data.\n"+
			"xpd does not recover lost writes from a removed site.", name); err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	answer, err := own.Writer.RemoveSite(ctx, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(answer, fmt.Sprintf("site %s was removed; stop xpd on its hosts\n", name))
}
