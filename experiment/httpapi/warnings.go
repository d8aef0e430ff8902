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

// warningsOf says what keeps an experiment from doing what people want of one, though
// it is allowed.
func warningsOf(e experiment.Experiment, now time.Time) []string {
	if e.State != experiment.StateDraft && e.State != experiment.StateRunning {
		return nil
	}
	var out []string
	if len(e.Slots) == 0 {
		out = append(out, "slots: there are none, so that nobody is enrolled")
	}
	if e.End != nil && !e.End.After(now) {
		out = append(out, "end: is over, so that nobody new is enrolled")
	}
	open := slices.DeleteFunc(slices.Clone(e.Treatments), func(t experiment.Treatment) bool { return t.Weight == 0 })
	if len(open) == 1 {
		out = append(out, fmt.Sprintf("treatments: only %s takes new units, so that there is nothing to compare", open[0].Key))
	}
	return out
}

// clashes warns of other experiments that set the same values. A change that was made must not fail
// for want of them.
func clashes(ctx context.Context, s *server, e experiment.Experiment) []string {
	others, err := s.Experiments.Experiments(ctx)
	if err != nil {
		return nil
	}
	layers, err := s.Layers.Layers(ctx)
	if err != nil {
		return nil
	}
	return e.Clashes(others, layers)
}

// unitWarnings returns what is strange about a unit, each with the field that it is about. Ids
// are compared byte by byte, since what is stored must not change: one that is
// sent in two forms is two units.
func (s *server) unitWarnings(u experiment.Unit) []string {
	var out []string
	if unused := s.unusedType(u.Type); unused != "" {
		out = append(out, "unit.type: "+unused)
	}
	if doubt := u.Doubt(); doubt != "" {
		out = append(out, "unit.id: "+doubt)
	}
	if strings.TrimSpace(u.ID) != u.ID {
		out = append(out, "unit.id: has blanks around it, and is another unit without them")
	}
	if !norm.NFC.IsNormalString(u.ID) {
		out = append(out, "unit.id: has accents apart from their letters, and is another unit where they are composed (Unicode NFC)")
	}
	return out
}

// refusalFor is what a strict caller gets in place of a warning.
func refusalFor(warning string) error {
	field, reason, _ := strings.Cut(warning, ": ")
	return invalid(field, "%s", strings.TrimPrefix(reason, "is left out: "))
}

// maxWarnings bounds those of a request with many rows.
const maxWarnings = 20

// warnings has each text once.
type warnings []string

func (ws *warnings) add(texts ...string) {
	for _, text := range texts {
		if len(*ws) < maxWarnings && !slices.Contains(*ws, text) {
			*ws = append(*ws, text)
		}
	}
}

// doubt adds what is to be said of an id that many may share.
func (ws *warnings) doubt(u experiment.Unit) {
	if doubt := u.Doubt(); doubt != "" {
		ws.add("unit.id: " + doubt)
	}
}

// unusedType returns what is strange about asking or reporting for units of a type, or "".
// Before the first layer nothing is: programs may be there before the experiments.
func (s *server) unusedType(unitType string) string {
	if s.UnitTypes == nil {
		return ""
	}
	known := s.UnitTypes()
	if len(known) == 0 || slices.Contains(known, unitType) {
		return ""
	}
	return fmt.Sprintf("no layer divides units of type %q, but of: %s", unitType, strings.Join(known, ", "))
}
