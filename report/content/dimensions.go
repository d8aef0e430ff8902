package content

import (
	"cmp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// Dimensions of a breakdown that are no property or attribute. The name of a property cannot have a colon.
const (
	ReturningDimension = "unit:returning" // whether the unit had an event at least a day before its exposure
	ExperimentPrefix   = "experiment:"    // followed by a key: the unit's treatment in that experiment
)

// SplitDimensions returns the dimensions in Settings.By, which separates them with a comma.
func SplitDimensions(by string) []string {
	if by == "" {
		return nil
	}
	dimensions := strings.Split(by, ",")
	for i, d := range dimensions {
		dimensions[i] = strings.TrimSpace(d)
	}
	return dimensions
}

// CheckDimensions returns an *experiment.InvalidError unless by is empty, or names one or two dimensions.
func CheckDimensions(by string) error {
	dimensions := SplitDimensions(by)
	var reason string
	switch {
	case len(dimensions) > 2 || slices.Contains(dimensions, ""):
		reason = "must name one dimension, or two dimensions with a comma between them, such as device,country"
	case len(dimensions) == 2 && dimensions[0] == dimensions[1]:
		reason = "names " + dimensions[0] + " twice: choose two different dimensions"
	default:
		return nil
	}
	return &experiment.InvalidError{Field: propertyParam, Reason: reason}
}

// NameSegment returns the name of a segment with several values. The name is empty if the units have no value at all.
func NameSegment(values []string) string {
	if strings.Join(values, "") == "" {
		return ""
	}
	names := make([]string, len(values))
	for i, value := range values {
		names[i] = cmp.Or(value, "(unknown)")
	}
	return strings.Join(names, " / ")
}

// DescribeDimensions returns Settings.By in words, such as "country and new or returning". The name of a property stays as it is.
func DescribeDimensions(by string) string {
	dimensions := SplitDimensions(by)
	for i, d := range dimensions {
		if key, isExperiment := strings.CutPrefix(d, ExperimentPrefix); isExperiment {
			dimensions[i] = "treatment in " + key
		} else if d == ReturningDimension {
			dimensions[i] = "new or returning"
		}
	}
	return strings.Join(dimensions, " and ")
}
