package experimentform

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/report/content"
)

// proposeSampleSize fills in the planned sample size that detects the form's lift at its baseline rate, given its
// treatments and goals.
func (p *formPage) proposeSampleSize(ctx context.Context, v *web.Visit) error {
	q := content.PowerQuery{
		Rate: new(p.Problems.ParseNumber("rate", p.Rate) / 100), Lift: p.Problems.ParseNumber("lift", p.Lift) / 100,
		UnitsPerDay: 1000, // required, but the sample size does not depend on it

		SignificanceLevel: p.Problems.ParseSignificanceLevel(p.Significance),
	}
	if p.Problems["rate"] == "" && !(*q.Rate > 0 && *q.Rate < 1) {
		p.Problems["rate"] = "Must be between 0 and 100."
	}
	if p.Problems["lift"] == "" && q.Lift == 0 {
		p.Problems["lift"] = "Must be a number other than 0, such as 10."
	}
	if len(p.Problems) > 0 {
		return nil
	}
	def, _ := p.definition(client.Definition{}, v.Zone) // errors in other fields do not matter yet
	for _, t := range def.Treatments {
		if t.Control {
			q.Weights = slices.Insert(q.Weights, 0, t.Weight)
		} else if t.Weight > 0 {
			q.Weights = append(q.Weights, t.Weight)
		}
	}
	for _, m := range def.Metrics {
		if m.IsGoal() {
			q.Goals++
		}
	}
	plan, err := v.API.Reports().Power(ctx, q)
	problem, isProblem := web.AsProblem(err)
	switch {
	case isProblem && problem.Status == http.StatusUnprocessableEntity:
		p.Problems["planned_units"] = display.Sentence(problem.Field + " " + problem.Detail)
	case err != nil:
		return err
	case plan.Planned == 0:
		p.Problems["lift"] = "This lift is too small to detect with any sample size."
	default:
		p.Planned = strconv.FormatInt(plan.Planned, 10)
	}
	return nil
}
