package content

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// Breakdown says when the property that defines a report's segments became known. A value that arrives after the
// exposure may depend on the treatment, and then the groups in a segment are not comparable.
//
//openapi:inline
type Breakdown struct {
	Property      string `json:"property"`
	Units         int64  `json:"units"`          // The number of units that were checked. A large run is sampled.
	Known         int64  `json:"known"`          // Units that have a value.
	AfterExposure int64  `json:"after_exposure"` // Units whose first value arrived after the exposure, or with an outcome.

	Converted     int64 `json:"converted,omitempty"`      // Units that have an event of the first goal.
	LateConverted int64 `json:"late_converted,omitempty"` // Units that count both in after_exposure and in converted.

	IsUneven bool `json:"uneven,omitempty"` // The treatments' units are distributed differently over the segments.

	// The removed events that may have had a value for the units without a value before their exposure.
	Missing *MissingMonths `json:"missing_events,omitempty"`
}

// Warning returns an explanation of why the segments may be biased or incomplete, or "".
func (b *Breakdown) Warning() string {
	if b == nil || b.Missing == nil {
		return b.describeBias()
	}
	return strings.TrimSpace(fmt.Sprintf("%s of the units have no value of %s before their exposure, and may belong to another segment: %s. %s",
		words.Percent(1-float64(b.Known-b.AfterExposure)/float64(b.Units)), b.Property, b.Missing.Describe(), b.describeBias()))
}

// describeBias explains why the segments may be biased, or returns "". It warns if at least 10 % of the values, or the values
// of 10 % of the converted units, arrived after the exposure or with an outcome. A property that at least 99 % of the units have, such as the device, gets a warning
// only if the treatment seems to affect its values, and so does a property that seems to be known before the exposure.
func (b *Breakdown) describeBias() string {
	if b == nil {
		return ""
	}
	const minConverted = 5
	areFewLate := b.AfterExposure == 0 || 10*b.AfterExposure < b.Known
	if isEarly := areFewLate && (b.LateConverted < minConverted || 10*b.LateConverted < b.Converted); isEarly && !b.IsUneven {
		return ""
	} else if key, isExperiment := strings.CutPrefix(b.Property, ExperimentPrefix); isExperiment && !strings.Contains(key, ",") {
		return b.describeLateEnrollment(key)
	} else if isEarly {
		return fmt.Sprintf("The values of the property %s differ between the treatments, so the comparisons within segments may be biased. "+
			"Typical causes are a sign-in after the exposure that brings the value from an account's history, and a change of the weights.", b.Property)
	}
	if isComplete := 100*b.Known >= 99*b.Units; isComplete && !b.IsUneven {
		return ""
	} else if isComplete {
		return fmt.Sprintf("The property %s arrived with the outcome or after the exposure, and its values differ between the treatments. "+
			"The comparisons within segments are therefore biased. Send the property with an event before the exposure.", b.Property)
	}
	late := words.Percent(float64(b.AfterExposure)/float64(b.Known)) + " of the units that have it"
	if areFewLate {
		late = words.Percent(float64(b.LateConverted)/float64(b.Converted)) + " of the units that have converted"
	}
	return fmt.Sprintf("The property %s arrived with the outcome or after the exposure for %s, and %s of all units have no value. "+
		"A treatment can affect which units get a value, so the comparisons within segments may be biased. Send the property with an event before the exposure.",
		b.Property, late, words.Percent(1-float64(b.Known)/float64(b.Units)))
}

// describeLateEnrollment is describeBias for the treatments of the experiment with the given key.
func (b *Breakdown) describeLateEnrollment(key string) string {
	switch {
	case b.IsUneven:
		return fmt.Sprintf("The treatments have different shares of units in the experiment %s, so the comparisons within segments may be biased. "+
			"Typical causes are a treatment that leads more units to that experiment, and a change of the weights.", key)
	case 100*b.Known >= 99*b.Units:
		return ""
	}
	return fmt.Sprintf("%s of the units in the experiment %s entered it after their exposure. If a treatment affects which units enter it, "+
		"the comparisons within segments are biased.", words.Percent(float64(b.AfterExposure)/float64(b.Known)), key)
}
