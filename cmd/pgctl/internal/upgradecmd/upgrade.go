package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
)

// Upgrade is the command pgctl upgrade, which upgrades PostgreSQL to a newer major version.
type Upgrade struct {
	To       int           `xor:"what" placeholder:"VERSION" help:"PostgreSQL major version to upgrade to, such as 17."`
	DryRun   bool          `help:"Show what would happen without changing anything. With --to, also run the preflight checks and list any blockers."`
	NoCheck  bool          `help:"With --to: skip the preflight checks, which test the upgrade on a copy of the schema."`
	Finish   bool          `xor:"what" help:"Delete the old version's data. A rollback is then impossible."`
	Undo     bool          `xor:"what" help:"Roll back to the old version, keeping all writes since the upgrade."`
	Cancel   bool          `xor:"what" help:"Cancel a running upgrade or rollback."`
	MaxPause time.Duration `default:"30s" placeholder:"DURATION" help:"Abort if writes are paused for this long and an abort is still possible."`
	Yes      bool          `short:"y" help:"Skip the confirmation prompt."`
	command.ReasonFlag
}

// upgradeTimeout limits how long pgctl waits for an upgrade. It is long because a rollback copies all data first.
const upgradeTimeout = 24 * time.Hour

// Run starts the requested action and waits for it to finish. Without an action, Run prints the status of the last
// upgrade.
func (c *Upgrade) Run(ctx context.Context, env *command.Env) error {
	followUp := c.Finish || c.Undo || c.Cancel // These actions apply to an upgrade that has already started.
	needsTarget := c.NoCheck || (c.DryRun && !followUp)
	if c.To == 0 && needsTarget {
		return errors.New("--to is required: give the PostgreSQL major version, such as --to 17")
	}
	if c.DryRun && !followUp {
		return upgradeDryRun(ctx, env, c.To)
	}
	requestCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	now, err := env.Reader.Upgrades().Status(requestCtx)
	cancel()
	if err != nil {
		return env.ExplainReadError(err)
	}
	if c.To == 0 && !followUp {
		return env.Print(now, upgradeText(now))
	}
	if c.DryRun {
		return c.preview(ctx, env, now)
	}
	if err := c.confirm(ctx, env, now); err != nil {
		return err
	}
	requestCtx, cancel = env.WithTimeout(ctx, command.SwitchoverTimeout)
	begun, wanted, err := c.sendRequest(requestCtx, env.Writer.Upgrades())
	cancel()
	if err != nil {
		return command.ExplainChangeError(err)
	}
	ctx, cancel = env.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	now, err = command.PollUntil(ctx, env, "the operation ended", env.Reader.Upgrades().Status, func(now failover.UpgradeStatus) (bool, string) {
		// upToDate is false if the responding node has not received the request yet. Undo is the ID of the latest rollback.
		upToDate := now.ID == begun.ID && now.Undo >= begun.Undo && (!c.Finish || now.Stage != failover.StageUpgraded)
		if !upToDate {
			now = begun
		}
		return !now.Busy(), describeUpgradeStep(now)
	})
	if err != nil {
		return err
	}
	if err := env.Print(now, upgradeText(now)); err != nil || c.Cancel || now.Stage == wanted {
		return err
	}
	return exitcode.Error{Code: exitcode.Failed}
}

// sendRequest starts the requested action. begun is the upgrade's status right after the request. wanted is the stage that
// the upgrade reaches if the action succeeds, or "" for --cancel.
func (c *Upgrade) sendRequest(ctx context.Context, u client.Upgrades) (begun failover.UpgradeStatus, wanted failover.UpgradeStage, err error) {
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
	if begun.Keeper == "" { // A single node keeps no old version, so nothing is left to finish.
		return begun, failover.StageFinished, err
	}
	return begun, failover.StageUpgraded, err
}

// confirm runs the preflight checks for a new upgrade and asks for confirmation. Requests that the cluster will refuse
// anyway pass without a prompt.
func (c *Upgrade) confirm(ctx context.Context, env *command.Env, now failover.UpgradeStatus) error {
	oldDataKept := now.Stage == failover.StageUpgraded
	canStart := !oldDataKept && !now.Busy()
	if c.To != 0 && !c.NoCheck && canStart {
		plan, err := planUpgrade(ctx, env, c.To)
		if err != nil {
			return err
		}
		fmt.Fprint(env.Err, upgradePlanText(plan))
		if !plan.Possible {
			return errors.New("the preflight checks found blockers, so nothing was changed")
		}
	}
	switch {
	case c.Yes:
	case c.To != 0 && !oldDataKept:
		return env.Confirm(ctx, "Upgrade the cluster to PostgreSQL %d?\nWrites pause for a few seconds.", c.To)
	case c.Finish && oldDataKept: // Keeper is the node that holds the old version's data.
		return env.Confirm(ctx, "Delete the data of PostgreSQL %d on %s?\nThe upgrade can then no longer be rolled back.", now.From, now.Keeper)
	case c.Undo && oldDataKept:
		return env.Confirm(ctx, "Roll back to PostgreSQL %d, keeping all writes since the upgrade?\n"+
			"Every node needs disk space for a second copy of the data.\nWrites pause for a few seconds.", now.From)
	}
	return nil
}

func describeUpgradeStep(u failover.UpgradeStatus) string {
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
	display.WriteWrapped(&b, "  ", "%s", u.Text)
	// u.Paused is the duration of the last write pause. It is not shown after --finish, or if a rollback was aborted or has become
	// impossible (u.Reason says why), because the pause may then belong to an earlier action than the one that u.Text describes.
	afterFinish := u.Stage == failover.StageFinished && u.Keeper != ""
	rollbackFailed := u.Stage == failover.StageUpgraded && u.Reason != ""
	stale := afterFinish || rollbackFailed
	if u.Paused > 0 && !u.Busy() && !stale {
		display.WriteWrapped(&b, "  ", "writes paused for %s", display.FormatDuration(u.Paused))
	}
	return b.String()
}

// preview prints the effect of --finish, --undo or --cancel. now is the current status of the upgrade.
func (c *Upgrade) preview(ctx context.Context, env *command.Env, now failover.UpgradeStatus) error {
	action, possible := "cancel the running upgrade or rollback", now.Busy()
	switch {
	case c.Finish:
		action, possible = fmt.Sprintf("delete the data of PostgreSQL %d", now.From), now.Stage == failover.StageUpgraded
	case c.Undo:
		action, possible = fmt.Sprintf("roll back to PostgreSQL %d", now.From), now.Stage == failover.StageUpgraded
	}
	return env.DryRun(ctx, action, func(client.Cluster) string {
		return command.RefusalIf(!possible, "no upgrade is at a stage that allows this action: %s", now.Text)
	})
}
