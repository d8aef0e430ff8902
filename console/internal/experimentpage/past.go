package experimentpage

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// isHeldBack reports whether the experiment is switched off or paused.
func isHeldBack(e client.Experiment) bool {
	isSwitchedOff := e.SwitchedOff && e.State != experiment.StateArchived
	return isSwitchedOff || e.State == experiment.StatePaused
}

// HeldBy returns the version that switched the experiment off or, without a kill switch, paused it. It returns nil otherwise.
func (p experimentPage) HeldBy() *version {
	field := "state"
	if p.SwitchedOff {
		field = "switched_off"
	}
	i := slices.IndexFunc(p.Versions, func(v version) bool { // The newest version is first.
		return slices.ContainsFunc(v.Version.Changes, func(c experiment.Change) bool { return c.Field == field })
	})
	if i < 0 || !isHeldBack(p.Experiment) {
		return nil
	}
	return &p.Versions[i]
}

// IsAutomatic reports whether xpd created the version.
func (v version) IsAutomatic() bool { return v.Author == results.AutomaticAuthor }

// FlagPeriods returns the periods under a flag's kill switch that began during the version, newest first.
func (v version) FlagPeriods() []experiment.KillSwitchPeriod {
	periods := slices.Clone(v.FlagKillSwitches)
	slices.Reverse(periods)
	return periods
}

// audienceView is a definition with the share of all units that it enrolls.
type audienceView struct {
	experiment.Definition

	Share string
}

// Audience returns the definition that enrolled the units of the latest run.
func (p experimentPage) Audience() audienceView {
	if p.AtStop != nil {
		return *p.AtStop
	}
	return audienceView{p.Definition, p.Share}
}

// addDefinitionAtStop sets p.AtStop if the experiment was edited after its run had stopped.
func (p *experimentPage) addDefinitionAtStop(ctx context.Context, v *web.Visit) error {
	if p.Run == nil || p.Run.StoppedAt == nil || !p.UpdatedAt.After(*p.Run.StoppedAt) {
		return nil
	}
	versions, err := v.API.Versions().List(ctx, p.Key)
	if err != nil {
		return err
	}
	for _, entry := range slices.Backward(versions) {
		if entry.Run != p.Run.No || entry.State != experiment.StateStopped {
			continue
		}
		stop, err := v.API.Versions().Get(ctx, p.Key, entry.Version)
		if err == nil && len(experiment.Changes(&experiment.Experiment{Definition: *stop.Definition}, &experiment.Experiment{Definition: p.Definition}, 0)) > 0 {
			p.AtStop = &audienceView{*stop.Definition, p.Traffic.At(*stop.Definition, entry.At)}
		}
		return err
	}
	return nil
}
