package content

import (
	"fmt"
	"math"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Outlook says what a run can show by its first goal, and when.
type Outlook struct {
	FirstExposure *time.Time    `json:"first_exposure,omitempty"` // of a large run, among a sample
	PerDay        figure.Number `json:"units_per_day"`            // new ones, in the last week; undefined on the first day

	Power      float64       `json:"power"`      // chance to show an effect that is there
	Units      int64         `json:"units"`      // with which it has that chance for
	Detectable figure.Number `json:"detectable"` // this lift: those of now, or the planned ones

	Seen   figure.Number `json:"seen"`             // the clearest lift so far, while it is no answer
	Needed int64         `json:"needed,omitempty"` // units to show that, or for the next look of a plan
	Days   int           `json:"days,omitempty"`   // until it has them, or until the end of a fixed horizon
}

// When says in some words when there will be an answer.
func (r Report) When() string {
	switch o := r.Outlook; {
	case r.StoppedAt != nil:
		return "it is over"
	case r.Standing() == Invalid || len(r.Edits) > 0 || r.Checks.unlike():
		return "not in this run"
	case r.Answered():
		return "there is one"
	case o == nil:
	case o.Days > mostDays:
		return "in more than a year"
	case o.Days > 0:
		return "in about " + daysText(o.Days)
	case o.Needed > 0:
		return "at about " + roughly(float64(o.Needed)) + " units"
	case r.Method.FixedHorizon:
		return "when it is stopped"
	case o.Seen.Defined:
		return "none in sight"
	}
	return "too early to say"
}

const mostDays = 366

// OutlookText says when there will be an answer and with what power, a sentence each, of units that
// are called so.
func (r Report) OutlookText(units string) (out []string) {
	o := r.Outlook
	if o == nil || r.Standing() == Invalid {
		return nil
	}
	chance := words.Percent(o.Power)
	switch open := r.StoppedAt == nil && !r.Answered(); {
	case r.StoppedAt == nil && (len(r.Edits) > 0 || r.Checks.unlike()):
		out = append(out, "More "+units+" will not make this run's answer sure: begin a new run for one.")
	case !open:
	case r.Method.Plan != nil:
		out = append(out, fmt.Sprintf("The next verdict comes at %s %s%s.", words.Count(o.Needed), units, o.wait(units)))
	case r.Method.FixedHorizon && o.Days > 0:
		out = append(out, "The answer comes when you stop it: its end date is in "+daysText(o.Days)+".")
	case r.Method.FixedHorizon:
		out = append(out, "The answer comes when you stop it.")
	case o.Needed > 0:
		out = append(out, fmt.Sprintf("If the lift is the %s that it seems to be, there is an answer with a chance of %s at about %s %s%s.",
			signed(percent(o.Seen)), chance, roughly(float64(o.Needed)), units, o.wait(units)))
	case o.Seen.Defined:
		out = append(out, "No answer is in sight: a difference as small as it seems to be takes more than a hundred times as many "+units+".")
	default:
		out = append(out, "Too little has happened to say when there will be an answer.")
	}
	if o.Detectable.Defined {
		have := "its"
		if r.Method.Plan != nil && r.StoppedAt == nil {
			have = "the planned"
		}
		out = append(out, fmt.Sprintf("With %s %s %s, a lift of %s or more shows with a chance of %s (its power); a smaller one may well be missed.",
			have, words.Count(o.Units), units, percent(o.Detectable), chance))
	}
	return out
}

func (o Outlook) wait(units string) string {
	switch {
	case o.Days > mostDays:
		return ": in more than a year, as they come now"
	case o.Days > 0:
		return fmt.Sprintf(": in about %s, at %s new ones a day", daysText(o.Days), words.Count(int64(math.Ceil(o.PerDay.Value))))
	case o.PerDay.Defined:
		return ", but no new " + units + " are coming"
	}
	return ""
}

// Preview is what is known of a report without making it.
type Preview struct {
	Kept     bool    `json:"kept"`     // its sums are kept up: it is there at once
	Large    bool    `json:"large"`    // those of its run are, or will be, perhaps without this breakdown
	Asked    bool    `json:"asked"`    // they are being worked out
	Keepable bool    `json:"keepable"` // they can be
	Seconds  float64 `json:"seconds"`  // a rough guess of how long it takes to read the events

	Properties []string `json:"properties"` // that events often have, and with few values
}
