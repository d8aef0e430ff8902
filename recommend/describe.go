package recommend

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// SayShare formats a hit rate with its confidence interval.
func SayShare(s wire.HitShare) string {
	return fmt.Sprintf("%.1f %% (%.1f to %.1f)", 100*s.Share, 100*s.Low, 100*s.High)
}

// SayCheck describes how a version's hit rate compares with the most-popular baseline.
func SayCheck(v wire.ModelVersion) string {
	c := v.Check
	if c == nil {
		return fmt.Sprintf("it was not checked: that takes %d people with two items or more", 10*minHeldOut)
	}
	found := fmt.Sprintf("it finds a hidden item among ten for %s of %s people", SayShare(c.Found), words.Count(c.People))
	verdict := "too close to tell"
	switch {
	case v.Kind == wire.ModelMostPopular:
		return found
	case c.Lead.Low > 0:
		verdict = "it does better"
	case c.Lead.High < 0:
		verdict = "most popular does better"
	}
	return fmt.Sprintf("%s, most popular for %s: %s", found, SayShare(c.Popular), verdict)
}

// SaySettings describes a model's settings, which must come from Complete.
func SaySettings(s wire.ModelSettings) string {
	var weights []string
	for _, eventType := range slices.Sorted(maps.Keys(s.Weights)) {
		weights = append(weights, fmt.Sprintf("%s %g", eventType, s.Weights[eventType]))
	}
	text := fmt.Sprintf("%s; it learns from %s in the last %s; a unit's taste goes by %s",
		s.Kind, strings.Join(s.From, ", "), words.Counted(s.Days, "day"), strings.Join(weights, ", "))
	if s.SkipUnsigned {
		text += "; unsigned pages do not count"
	}
	if s.AgainDays > 0 {
		text += "; what was bought may come again after " + words.Counted(s.AgainDays, "day")
	}
	if s.Every == never {
		return text + "; trained only when asked"
	}
	return text + "; trained every " + s.Every
}

// SayRule describes the items that a rule excludes.
func SayRule(r wire.ItemRule) string {
	const shown = 5
	var parts []string
	for _, item := range r.Items[:min(len(r.Items), shown)] {
		parts = append(parts, "“"+item+"”")
	}
	if len(r.Items) > shown {
		parts = append(parts, words.Count(len(r.Items)-shown)+" more")
	}
	for _, prefix := range r.Prefixes {
		parts = append(parts, "what begins with “"+prefix+"”")
	}
	text := strings.Join(parts, ", ")
	switch {
	case r.Only:
		text = "all but " + text
	case text == "":
		text = "nothing"
	}
	if len(r.Models) > 0 {
		text += "; only for " + strings.Join(r.Models, ", ")
	}
	return text
}
