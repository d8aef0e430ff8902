package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/xpd-platform/xpd/experiment"
)

// experimentWarnings returns warnings about settings that are valid but probably unintended.
func experimentWarnings(e experiment.Experiment, now time.Time) []string {
	if e.State == experiment.StateStopped && e.ShipsWithdrawnTreatment() {
		return []string{"ship: " + e.Outcome.Ship + " was withdrawn, but units get a shipped treatment regardless: " +
			"to end that, stop the experiment again with another outcome, or switch the experiment off"}
	}
	if e.State != experiment.StateDraft && e.State != experiment.StateRunning {
		return nil
	}
	var out []string
	if len(e.Slots) == 0 {
		out = append(out, "slots: the experiment has no traffic slots, so no unit is enrolled")
	}
	if e.End != nil && !e.End.After(now) {
		out = append(out, "end: the end time has passed, so no new unit is enrolled")
	}
	weighted := slices.DeleteFunc(slices.Clone(e.Treatments), func(t experiment.Treatment) bool { return t.Weight == 0 })
	if len(weighted) == 1 {
		out = append(out, fmt.Sprintf("treatments: only %s has a weight above 0 and gets new units, so there is nothing to compare", weighted[0].Key))
	}
	return append(out, e.ValueWarnings()...)
}

// crossExperimentWarnings warns of other experiments that set the same parameters, or that require e although e gives
// no treatment. It ignores read errors, because the change has already been made. unstored has the layers of a dry run.
func crossExperimentWarnings(ctx context.Context, s *server, e experiment.Experiment, unstored ...experiment.Layer) []string {
	others, err := s.Experiments.Experiments(ctx)
	if err != nil {
		return nil
	}
	layers, err := s.Layers.Layers(ctx)
	if err != nil {
		return nil
	}
	var flags []experiment.FeatureFlag
	if layers = slices.Concat(layers, unstored); len(e.Clashes(others, layers)) > 0 {
		flags = s.listFlagsForWarnings(ctx)
	}
	return append(e.ClashesOnFlags(others, layers, flags), warnAboutDependents(e, others)...)
}

// listFlagsForWarnings returns no flags if they cannot be read.
func (s *server) listFlagsForWarnings(ctx context.Context) (flags []experiment.FeatureFlag) {
	if s.Flags == nil {
		return nil
	}
	list, _ := s.Flags.List(ctx, experiment.DefaultStaleDays)
	for _, f := range list.Flags {
		flags = append(flags, f.FeatureFlag)
	}
	return flags
}

// warnAboutDependents names the experiments whose prerequisite no unit meets, because e has stopped giving treatments.
func warnAboutDependents(e experiment.Experiment, others []experiment.Experiment) (out []string) {
	ended := e.State == experiment.StateArchived || e.State == experiment.StateStopped && e.Outcome == experiment.Outcome{}
	if !ended && !e.SwitchedOff {
		return nil
	}
	for _, o := range others {
		if !slices.ContainsFunc(o.Requires, func(r experiment.Requirement) bool { return r.Experiment == e.Key }) {
			continue
		}
		const cause = "requires: the experiment %s requires %s, which gives no treatment, so %s"
		if o.State == experiment.StateRunning {
			out = append(out, fmt.Sprintf(cause, o.Key, e.Key, o.Key+" enrolls no new units"))
		} else if o.State == experiment.StateStopped && o.Outcome.TestedAudience {
			out = append(out, fmt.Sprintf(cause, o.Key, e.Key, "no unit gets the treatment that "+o.Key+" ships"))
		}
	}
	return out
}

// unitWarnings returns warnings about a suspicious unit, each prefixed with its field. IDs are compared byte by byte,
// because stored keys must not change. An ID that is sent in two forms is therefore two units.
func (s *server) unitWarnings(u experiment.Unit) []string {
	var out []string
	if unused := s.unusedTypeWarning(u.Type); unused != "" {
		out = append(out, "unit.type: "+unused)
	}
	if warning := u.Doubt(); warning != "" {
		out = append(out, "unit.id: "+warning)
	}
	if strings.TrimSpace(u.ID) != u.ID {
		out = append(out, "unit.id: has leading or trailing whitespace; the same ID without the whitespace is a different unit")
	}
	if !norm.NFC.IsNormalString(u.ID) {
		out = append(out, "unit.id: is not in Unicode NFC, such as with decomposed accents; the same ID in NFC is a different unit")
	}
	return out
}

// warningToError converts a warning to the error that a strict request gets instead.
func warningToError(warning string) error {
	field, reason, _ := strings.Cut(warning, ": ")
	return invalid(field, "%s", strings.TrimPrefix(reason, "is ignored: ")) // Package clientinput adds this prefix for a dropped value.
}

// maxWarnings limits the warnings of a request with many rows.
const maxWarnings = 20

// warnings is a list of distinct warnings.
type warnings []string

// add appends the texts that are not in the list yet, and drops any beyond maxWarnings.
func (ws *warnings) add(texts ...string) {
	for _, text := range texts {
		if len(*ws) < maxWarnings && !slices.Contains(*ws, text) {
			*ws = append(*ws, text)
		}
	}
}

// addIfSuspicious adds a warning if the ID of u looks like a placeholder.
func (ws *warnings) addIfSuspicious(u experiment.Unit) {
	if warning := u.Doubt(); warning != "" {
		ws.add("unit.id: " + warning)
	}
}

// unusedTypeWarning returns a warning if no layer has the unit type, and "" otherwise. There is no warning before the
// first layer exists, because applications may be deployed before any experiment.
func (s *server) unusedTypeWarning(unitType string) string {
	if s.UnitTypes == nil {
		return ""
	}
	known := s.UnitTypes()
	if len(known) == 0 || slices.Contains(known, unitType) {
		return ""
	}
	return fmt.Sprintf("no layer has the unit type %q; the layers have these unit types: %s", unitType, strings.Join(known, ", "))
}
