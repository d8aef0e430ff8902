package samplesize

import (
	"context"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// powerPage is the power analysis page. It shows how long an experiment must run, or which lift it can detect.
type powerPage struct {
	web.Pending // why the result is not shown yet

	Keys  []string // the keys of the experiments that have a run
	Power *content.Power

	typed    url.Values // the form's input
	problems forms.Problems
}

// Input returns the template data for one form input.
func (p powerPage) Input(name, label, hint string) forms.Field {
	return forms.Field{Name: name, Label: label, Value: p.typed.Get(name), Type: "text", Hint: hint, Problem: p.problems[name]}
}

// Has reports whether any of the named fields has a value or an error.
func (p powerPage) Has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return p.typed.Get(name) != "" || p.problems[name] != "" })
}

// Lift formats a minimum detectable effect, which may be undefined.
func (powerPage) Lift(n figure.Number) string {
	if !n.Defined {
		return display.Undefined
	}
	return display.Percent(n.Value)
}

// PlanResult formats a plan's result: the duration if a lift was given, and otherwise the detectable lift.
func (p powerPage) PlanResult(plan content.PowerPlan) string {
	switch {
	case p.Power.Question.Lift == 0:
		return p.Lift(plan.Lift)
	case plan.Days == nil:
		return "over a year"
	}
	return words.CountNoun(*plan.Days, "day")
}

// Units formats a plan's sample size.
func (powerPage) Units(plan content.PowerPlan) string {
	if plan.Units == nil {
		return display.Undefined
	}
	return words.Count(*plan.Units)
}

// FormWording rewrites an API message to use the form's labels and percentages.
func (powerPage) FormWording(text string) string {
	return display.WithNoBreakSpaces(toFormWording(text))
}

// toFormWording replaces the API's field names and fractions in text with the form's labels and percentages.
func toFormWording(text string) string {
	return strings.NewReplacer(
		" (fixed_horizon)", "", " (baseline_days)", "", "units_per_day", "the new users per day", "mean and sd", "mean and standard deviation",
		"such as 0.05 for 5 %", "such as 5 %", "above -1 and at most 1", "above −100 % and at most 100 %",
		"above 0 and below 1, such as 0.04 for 4 %: a rate of 0 or 1", "above 0 and below 100 %: a rate of 0 or 100 %",
		"from 0.5 to 0.99, such as 0.8 for a power of 80 %", "from 50 % to 99 %",
		"a share above 0 and at most 1, such as 0.2 for 20 %", "above 0 and at most 100 %",
	).Replace(text)
}

func servePower(v *web.Visit) error {
	page := powerPage{typed: v.Request.URL.Query(), problems: forms.Problems{}}
	experiments, err := v.API.Experiments(v.Ctx, "")
	if err != nil {
		return err
	}
	for _, e := range experiments {
		if e.Run != nil {
			page.Keys = append(page.Keys, e.Key)
		}
	}
	slices.Sort(page.Keys)
	if q := page.parseQuery(); len(page.problems) == 0 && page.typed.Has("lift") {
		calculate := func(ctx context.Context) error {
			began := v.Server.Now()
			found, err := v.API.Reports().Power(ctx, q)
			if err == nil {
				page.Power = &found
				v.NoteAge(web.ResultAge{Watermark: found.Watermark}, began)
				v.Missing = slices.DeleteFunc(slices.Clone(found.Notes), func(note string) bool { return !strings.Contains(note, content.NewerDataNotice) })
			}
			return err
		}
		if q.Experiment == "" {
			page.Pending, err = v.RunWithin(web.PageTimeout, calculate)
		} else {
			page.Pending, err = v.RunWithin(v.TimeBudget(), calculate)
		}
	}
	if err != nil {
		return err
	}
	if page.Problem = toFormWording(page.Problem); page.Field != "" && !page.typed.Has(web.PartParam) {
		page.problems[page.Field], page.Problem = page.Problem, ""
	}
	return v.ShowOrPart("power", "Sample size calculator", page)
}

// ParseNumber parses a field and divides it by divisor, which is 100 for a percentage. It returns nil if the field is
// empty or invalid, and records an error if it is invalid.
func (p powerPage) parseNumber(name string, divisor float64) *float64 {
	text := strings.TrimSpace(p.typed.Get(name))
	n := p.problems.ParseNumber(name, text)
	if math.Abs(n) >= 1e15 {
		p.problems[name] = "Enter a number with at most 15 digits."
	}
	if text == "" || p.problems[name] != "" {
		return nil
	}
	return new(n / divisor)
}

func (p powerPage) parseQuery() content.PowerQuery {
	orZero := func(name string, divisor float64) float64 {
		if n := p.parseNumber(name, divisor); n != nil {
			return *n
		}
		return 0
	}
	q := content.PowerQuery{
		Lift: orZero("lift", 100), Days: int(math.Ceil(orZero("days", 1))), Experiment: p.typed.Get("experiment"), Metric: strings.TrimSpace(p.typed.Get("metric")),
		UnitsPerDay: orZero("units_per_day", 1), Rate: p.parseNumber("rate", 100), Mean: p.parseNumber("mean", 1), SD: p.parseNumber("sd", 1),
		Traffic: orZero("traffic", 100), Goals: int(orZero("goals", 1)), Power: orZero("power", 100),
		SignificanceLevel: p.problems.ParseSignificanceLevel(strings.TrimSpace(p.typed.Get("significance_level"))),
	}
	for text := range strings.FieldsFuncSeq(p.typed.Get("weights"), func(r rune) bool { return strings.ContainsRune(":,/ %", r) }) {
		n, err := strconv.Atoi(text)
		if q.Weights = append(q.Weights, n); err != nil {
			p.problems["weights"] = "Enter whole numbers, with the control's weight first, such as 50:50 or 2:1:1."
		}
	}
	return q
}
