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
		return fmt.Sprintf("the hit rate was not measured, which requires %d users with two or more items", 10*minHeldOut)
	}
	hitRate := fmt.Sprintf("the top-ten hit rate on %s users is %s", words.Count(c.People), SayShare(c.Found))
	verdict := "the difference is not significant"
	switch {
	case v.Kind == wire.ModelMostPopular:
		return hitRate
	case c.Lead.Low > 0:
		verdict = "the model is better"
	case c.Lead.High < 0:
		verdict = "the most popular items are better"
	}
	return fmt.Sprintf("%s, compared with %s for the most popular items: %s", hitRate, SayShare(c.Popular), verdict)
}

// SaySettings describes a model's settings, which must have their defaults filled in by Complete.
func SaySettings(s wire.ModelSettings) string {
	var weights []string
	for _, eventType := range slices.Sorted(maps.Keys(s.Weights)) {
		weights = append(weights, fmt.Sprintf("%s %g", eventType, s.Weights[eventType]))
	}
	text := fmt.Sprintf("%s; trained on events of the type %s from the last %s; event weights: %s",
		s.Kind, strings.Join(s.From, ", "), words.CountNoun(s.Days, "day"), strings.Join(weights, ", "))
	if s.SkipUnsigned {
		text += "; unsigned browser events are ignored"
	}
	if s.AgainDays > 0 {
		text += "; bought items can be recommended again after " + words.CountNoun(s.AgainDays, "day")
	}
	if s.Every == never {
		return text + "; trained only on request"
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
		parts = append(parts, "items with the prefix “"+prefix+"”")
	}
	text := strings.Join(parts, ", ")
	switch {
	case r.Only:
		text = "all items except " + text
	case text == "":
		text = "nothing"
	}
	if len(r.Models) > 0 {
		text += "; only for " + strings.Join(r.Models, ", ")
	}
	return text
}
