package content

import (
	"slices"
	"time"
)

// Outcome is what a run has come to.
type Outcome string

// Outcomes.
const (
	OutcomeOpen      Outcome = "open"          // no answer yet, or too little happened for one
	OutcomeWon       Outcome = "won"           // a treatment is better than the control
	OutcomeLost      Outcome = "lost"          // all are worse
	OutcomeEven      Outcome = "no_difference" // it has ended, and neither is shown
	OutcomeUntrusted Outcome = "untrusted"
)

// Gist is a report in a line, for looking at many.
type Gist struct {
	Experiment string    `json:"experiment"`
	Version    int64     `json:"version"`
	At         time.Time `json:"at"` // of the report

	Answer  string  `json:"answer"`
	Outcome Outcome `json:"outcome"`
	Units   int64   `json:"units"`
	Metric  string  `json:"metric,omitempty"` // that decides
	Change  string  `json:"change,omitempty"` // by it, of the best or else the clearest treatment
	When    string  `json:"when"`             // there will be an answer
	Days    int     `json:"days,omitempty"`   // until then

	Troubles  []string `json:"troubles,omitempty"`
	Overlaps  []string `json:"overlaps,omitempty"`  // experiments that have some of its units
	Disturbed []string `json:"disturbed,omitempty"` // those of them on which its effect depends
}

// Gists are those of all experiments of which one was made.
type Gists struct {
	Gists []Gist `json:"gists"`
}

// Gist sums r up.
func (r Report) Gist() Gist {
	g := Gist{
		Experiment: r.Experiment, Version: r.Version, At: r.GeneratedAt, Answer: r.Answer, Outcome: OutcomeOpen, Units: r.Exposed(),
		When: r.When(), Troubles: r.troubles(),
	}
	if r.Outlook != nil {
		g.Days = r.Outlook.Days
	}
	if r.Checks != nil {
		for _, o := range r.Checks.Overlaps {
			if g.Overlaps = append(g.Overlaps, o.Experiment); o.Alarm {
				g.Disturbed = append(g.Disturbed, o.Experiment)
			}
		}
	}
	c, why := r.contest()
	if why == "" {
		told := c.closest
		switch {
		case c.best != nil:
			g.Outcome, told = OutcomeWon, c.best
		case c.worse == len(c.others):
			g.Outcome = OutcomeLost
		case c.final:
			g.Outcome = OutcomeEven
		}
		difference, lift, _ := told.Comparison.Shown(r.Method)
		scale := c.metric.Scale(r.Method)
		g.Metric, g.Change = c.metric.Metric, scale.Change(scale.Effect(difference, lift).Estimate.Value)
	}
	if r.SRM.Mismatch || r.Checks.unlike() || len(r.Edits) > 0 {
		g.Outcome, g.Change = OutcomeUntrusted, ""
	}
	return g
}

// troubles says in some words each what somebody should look at.
func (r Report) troubles() (out []string) {
	note := func(is bool, text string) {
		if is {
			out = append(out, text)
		}
	}
	note(r.SRM.Mismatch, "the split is off")
	note(r.Checks.unlike(), "the groups differed before")
	note(len(r.Edits) > 0, "edited on the way")
	note(r.Checks.drawback() != "", "disturbed by another experiment")
	note(r.Exposed() == 0, "nobody has seen it")
	for _, m := range r.Metrics {
		worse := slices.ContainsFunc(m.Comparisons(), func(c *Comparison) bool { return r.Find(m, *c) == Worse })
		note(worse && m.DefinedAs != nil && m.DefinedAs.Guardrail, "harms "+m.Metric)
		note(m.Problem != "" && r.Exposed() > 0, "no result by "+m.Metric)
	}
	note(len(out) == 0 && len(r.Warnings) > 0, "has a warning")
	return out
}

// Stale reports whether another one should be made, of an experiment that has this version now and
// ended then (nil: not yet). What is over changes ever more rarely, by events that come late.
func (g Gist) Stale(version int64, ended *time.Time, now time.Time) bool {
	life := time.Minute
	if ended != nil {
		life = max(life, g.At.Sub(*ended))
	}
	return g.Version != version || now.Sub(g.At) > life
}
