package console

import (
	"context"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// powerPage says how long an experiment must run, or what it can show.
type powerPage struct {
	pending

	Keys  []string // of experiments that have run
	Power *content.Power

	typed    url.Values
	problems problems
}

// Ask is a field of the form.
func (p powerPage) Ask(name, label, hint string) field {
	return field{Name: name, Label: label, Value: p.typed.Get(name), Type: "text", Hint: hint, Problem: p.problems[name]}
}

// Has reports whether one of some fields is filled in, or wrong.
func (p powerPage) Has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return p.typed.Get(name) != "" || p.problems[name] != "" })
}

// Lift is one that can be seen, if any can.
func (powerPage) Lift(n figure.Number) string {
	if !n.Defined {
		return undefined
	}
	return percent(n.Value)
}

// Takes is what a plan comes to: days, or else the lift.
func (p powerPage) Takes(plan content.PowerPlan) string {
	switch {
	case p.Power.Question.Lift == 0:
		return p.Lift(plan.Lift)
	case plan.Days == nil:
		return "over a year"
	}
	return words.Counted(*plan.Days, "day")
}

// Units are those of a plan.
func (powerPage) Units(plan content.PowerPlan) string {
	if plan.Units == nil {
		return undefined
	}
	return words.Count(*plan.Units)
}

// Plain is a text of the API in the words of the form.
func (powerPage) Plain(text string) string { return unbroken(inWordsOfForm(text)) }

func inWordsOfForm(text string) string {
	return strings.NewReplacer(
		" (fixed_horizon)", "", " (baseline_days)", "", "units_per_day", "the new people a day", "mean and sd", "mean and standard deviation",
		"such as 0.05 for 5 %", "such as 5 %", "a share from above -1 to 1", "above −100 % and at most 100 %",
		"between 0 and 1, such as 0.04 for 4 %", "between 0 and 100 %", "from 0.5 to 0.99, such as 0.8 for a chance of 80 %", "from 50 % to 99 %",
		"a share above 0 and up to 1, such as 0.2 for 20 %", "above 0 and at most 100 %",
	).Replace(text)
}

func power(v *visit) error {
	page := powerPage{typed: v.r.URL.Query(), problems: problems{}}
	all, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return err
	}
	for _, e := range all {
		if e.Run != nil {
			page.Keys = append(page.Keys, e.Key)
		}
	}
	slices.Sort(page.Keys)
	if q := page.question(); len(page.problems) == 0 && page.typed.Has("lift") {
		ask := func(ctx context.Context) error {
			found, err := client.Power(ctx, v.api, q)
			if err == nil {
				page.Power = &found
			}
			return err
		}
		if q.Experiment == "" {
			page.pending, err = v.within(pageTime, ask)
		} else {
			page.pending, err = v.later(ask)
		}
	}
	if err != nil {
		return err
	}
	if page.Problem = inWordsOfForm(page.Problem); page.Field != "" && !page.typed.Has(partParam) {
		page.problems[page.Field], page.Problem = page.Problem, ""
	}
	return v.showOrPart("power", "How long to run", page)
}

// grouped is a number with commas between its thousands. Any other comma stands before decimals.
var grouped = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}(,\d{3})+(\.\d*)?$`)

// number returns nil for a field that is empty or no number, and says the latter.
func (p powerPage) number(name string, per float64) *float64 {
	text := strings.TrimSuffix(strings.Join(strings.Fields(plainText(p.typed.Get(name))), ""), "%")
	if text == "" {
		return nil
	}
	if grouped.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	n, err := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
	if err != nil || !(math.Abs(n) < 1e15) {
		p.problems[name] = "Write a number, such as 5 or 4.5."
		return nil
	}
	return new(n / per)
}

func (p powerPage) question() content.PowerQuery {
	orZero := func(name string, per float64) float64 {
		if n := p.number(name, per); n != nil {
			return *n
		}
		return 0
	}
	q := content.PowerQuery{
		Lift: orZero("lift", 100), Days: int(math.Ceil(orZero("days", 1))), Experiment: p.typed.Get("experiment"), Metric: strings.TrimSpace(p.typed.Get("metric")),
		UnitsPerDay: orZero("units_per_day", 1), Rate: p.number("rate", 100), Mean: p.number("mean", 1), SD: p.number("sd", 1),
		Traffic: orZero("traffic", 100), Goals: int(orZero("goals", 1)), Power: orZero("power", 100),
	}
	for text := range strings.FieldsFuncSeq(p.typed.Get("weights"), func(r rune) bool { return strings.ContainsRune(":,/ %", r) }) {
		n, err := strconv.Atoi(text)
		if q.Weights = append(q.Weights, n); err != nil {
			p.problems["weights"] = "Write whole numbers, the control's first, such as 50:50 or 2:1:1."
		}
	}
	return q
}
