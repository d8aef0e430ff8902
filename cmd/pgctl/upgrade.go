package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

type upgradeCmd struct {
	To       int           `xor:"what" placeholder:"VERSION" help:"The major version of PostgreSQL to change to, such as 17."`
	DryRun   bool          `help:"With --to: say what would happen and what is in the way, and change nothing."`
	NoCheck  bool          `help:"With --to: do not begin with the dry run, which rehearses on a copy of the schema."`
	Finish   bool          `xor:"what" help:"Delete the old version's data, and with them the way back."`
	Undo     bool          `xor:"what" help:"Go back to the old version, with all that was written since."`
	Cancel   bool          `xor:"what" help:"Give up an upgrade or an undoing that is under way."`
	MaxPause time.Duration `default:"30s" help:"Give up once writes have waited for so long, if that can still be done."`
	Yes      bool          `short:"y" help:"Do not ask."`
	reasonFlag
}

// upgradeTime bounds the watching. An undoing copies all data first.
const upgradeTime = 24 * time.Hour

// Run changes what is asked for and follows that to its end, or says where the last upgrade stands.
func (c *upgradeCmd) Run(ctx context.Context, env *env) error {
	if (c.DryRun || c.NoCheck) && c.To == 0 {
		return errors.New("name the version: --to 17")
	}
	if c.DryRun {
		return upgradeDryRun(ctx, env, c.To)
	}
	asking, cancel := env.within(ctx, askTime)
	now, err := client.UpgradesOf(env.ask).Status(asking)
	cancel()
	if err != nil {
		return env.unanswered(err)
	}
	if c.To == 0 && !c.Finish && !c.Undo && !c.Cancel {
		return env.print(now, upgradeText(now))
	}
	if err := c.confirm(ctx, env, now); err != nil {
		return err
	}
	asking, cancel = env.within(ctx, switchoverTime)
	begun, wanted, err := c.ask(asking, client.UpgradesOf(env.act))
	cancel()
	if err != nil {
		return notDone(err)
	}
	ctx, cancel = env.within(ctx, upgradeTime)
	defer cancel()
	now, err = lookUntil(ctx, env, "it had ended", client.UpgradesOf(env.ask).Status, func(now failover.UpgradeStatus) (bool, string) {
		heard := now.ID == begun.ID && now.Undo >= begun.Undo && (!c.Finish || now.Stage != failover.StageUpgraded) // this node may be the last to
		if !heard {
			now = begun
		}
		return !now.Busy(), upgradeStep(now)
	})
	if err != nil {
		return err
	}
	if err := env.print(now, upgradeText(now)); err != nil || c.Cancel || now.Stage == wanted {
		return err
	}
	return exitError{code: exitFailed}
}

// ask returns the stage in which all has gone well, too.
func (c *upgradeCmd) ask(ctx context.Context, u client.Upgrades) (begun failover.UpgradeStatus, wanted failover.UpgradeStage, err error) {
	switch {
	case c.Finish:
		begun, err = u.Finish(ctx, c.Reason)
		return begun, failover.StageFinished, err
	case c.Undo:
		begun, err = u.Undo(ctx, c.MaxPause, c.Reason)
		return begun, failover.StageUndone, err
	case c.Cancel:
		begun, err = u.Cancel(ctx, c.Reason)
		return begun, "", err
	}
	begun, err = u.Begin(ctx, c.To, c.MaxPause, c.Reason)
	return begun, failover.StageUpgraded, err
}

// confirm returns nil if nothing is in the way and somebody says y. What the cluster is going to
// refuse is left to it.
func (c *upgradeCmd) confirm(ctx context.Context, env *env, now failover.UpgradeStatus) error {
	kept := now.Stage == failover.StageUpgraded
	if c.To != 0 && !c.NoCheck && !kept && !now.Busy() {
		plan, err := planUpgrade(ctx, env, c.To)
		if err != nil {
			return err
		}
		fmt.Fprint(env.err, upgradePlanText(plan))
		if !plan.Possible {
			return errors.New("nothing was done")
		}
	}
	switch {
	case c.Yes:
	case c.To != 0 && !kept:
		return env.confirmed(ctx, "Upgrade the cluster to PostgreSQL %d?\nWrites pause for some seconds.", c.To)
	case c.Finish && kept:
		return env.confirmed(ctx, "Delete the data of PostgreSQL %d on %s?\nThe upgrade cannot be undone after that.", now.From, now.Keeper)
	case c.Undo && kept:
		return env.confirmed(ctx, "Go back to PostgreSQL %d, with all that was written since?\nEvery node needs room for a second copy of the data, and writes pause for some seconds.", now.From)
	}
	return nil
}

func upgradeStep(u failover.UpgradeStatus) string {
	text := string(u.Phase)
	if text == "" {
		text = string(u.Stage)
	}
	if u.Step != "" {
		text += ": " + u.Step
	}
	return text
}

func upgradeText(u failover.UpgradeStatus) string {
	var b strings.Builder
	sentence(&b, "  ", "%s", u.Text)
	stale := u.Stage == failover.StageFinished || (u.Stage == failover.StageUpgraded && u.Reason != "") // it is of something before
	if u.Paused > 0 && !u.Busy() && !stale {
		sentence(&b, "  ", "writes paused for %s", duration(u.Paused))
	}
	return b.String()
}
