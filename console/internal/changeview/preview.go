package changeview

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/experiment"
)

// Preview describes the effect that saving a form would have.
type Preview struct {
	Text     string // a summary of the effect
	Keys     string // a sentence that names the experiment and treatment keys that the application uses
	Changes  []Change
	Units    *int64 // the number of enrolled units, or nil if there are none
	Warnings []string
	Impact   *ImpactView       // the affected flags, or nil if the change has nothing to do with flags
	Biased   bool              // at least one change would bias the results
	Values   []TreatmentValues // the parameters of each treatment
	Launch   *launch.Summary   // the metrics and the analysis method, to check before the start
}

// TreatmentValues is a treatment's display name with its formatted parameters.
type TreatmentValues struct{ Treatment, Values string }

// JSONValues formats parameters as an application receives them, so that strings and numbers look different.
func JSONValues(values map[string]experiment.Value) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text := forms.ValueText(values[name])
		if s, isString := values[name].Any().(string); isString {
			text = strconv.Quote(s)
		}
		parts = append(parts, name+": "+text)
	}
	return strings.Join(parts, ", ")
}

// DescribePastSteps returns a warning for each rule that has a step in the past. Such a step overrides the percentage in the form.
func DescribePastSteps(rules []experiment.FlagRule, now time.Time, zone *time.Location) (warnings []string) {
	for i, r := range rules {
		for j, step := range slices.Backward(r.Schedule) {
			if !step.At.After(now) {
				warnings = append(warnings, fmt.Sprintf("Step %d of rule %d starts in the past, on %s. The rule will serve %g %% immediately. Check the date.",
					j+1, i+1, display.DayAndTime(step.At, zone), step.Percent))
				break
			}
		}
	}
	return warnings
}
