package reportcmd

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/report/content"
)

// Power runs a power analysis, which gives an experiment's required duration or its minimum detectable effect.
type Power struct {
	Lift share `placeholder:"PERCENT" help:"Relative lift to detect, such as 5%. xpd calculates the required duration."`
	Days int   `placeholder:"N" help:"Planned duration in days. xpd calculates the minimum detectable effect."`

	Like       string `arg:"" optional:"" name:"key" help:"Key of an experiment. Equivalent to --experiment."`
	Experiment string `placeholder:"KEY" help:"Use the traffic and the control group of this experiment, which must have run."`
	Metric     string `placeholder:"KEY" help:"Metric of that experiment to plan for (default: the first goal)."`

	UnitsPerDay float64  `placeholder:"N" help:"Manual input: new units per day in the whole layer."`
	Rate        *share   `placeholder:"PERCENT" help:"Manual input: baseline conversion rate, such as 4%."`
	Mean        *float64 `placeholder:"NUMBER" help:"Manual input: baseline mean of a metric that sums values."`
	SD          *float64 `name:"sd" placeholder:"NUMBER" help:"Manual input: standard deviation of that metric across units."`

	Weights []int `placeholder:"WEIGHT" help:"Treatment weights, with the control first (default: the experiment's weights, or two equal weights)."`
	Traffic share `placeholder:"PERCENT" help:"Share of the layer's traffic (default: the experiment's share, or 100%)."`
	Goals   int   `placeholder:"N" help:"Number of goal metrics (default: as in the experiment, or 1)."`
	Power   share `default:"80%" placeholder:"PERCENT" help:"Statistical power: the probability of detecting a real effect."`

	SignificanceLevel share `placeholder:"PERCENT" help:"Significance level of the tests (default: as in the experiment, or 5%)."`

	BaselineDays int      `placeholder:"N" help:"Estimate the savings from CUPED with this many days of pre-experiment data."`
	Correlation  *float64 `placeholder:"NUMBER" help:"Correlation between the metric and its pre-experiment value (default: as measured, or 0.5)."`
	Levels       []int    `placeholder:"N" help:"Estimate the savings from a factorial design with this many levels per factor, such as 2,2."`

	Wait ResultWait `embed:""`
	JSON bool       `help:"Print the result as JSON."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the result of the power analysis.
func (c *Power) Run(ctx context.Context, s command.Streams) error {
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	plan, err := AwaitResult(ctx, c.Wait, s.Err, func(ctx context.Context) (content.Power, error) {
		return service.Reports().Power(ctx, content.PowerQuery{
			Lift: float64(c.Lift), Days: c.Days, Experiment: cmp.Or(c.Experiment, c.Like), Metric: c.Metric,
			UnitsPerDay: c.UnitsPerDay, Rate: (*float64)(c.Rate), Mean: c.Mean, SD: c.SD,
			Weights: c.Weights, Traffic: float64(c.Traffic), Goals: c.Goals, Power: float64(c.Power),
			BaselineDays: c.BaselineDays, Correlation: c.Correlation, Levels: c.Levels, SignificanceLevel: float64(c.SignificanceLevel),
		})
	})
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.Out, c.JSON, plan, plan.WriteText)
}

// share is a fraction that can be written as 5% or 0.05.
type share float64

// UnmarshalText implements [encoding.TextUnmarshaler]. It rejects a number such as 5, which could mean 5% or 500%.
func (s *share) UnmarshalText(text []byte) error {
	digits, percent := strings.CutSuffix(string(text), "%")
	n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	switch {
	case err != nil || math.IsNaN(n):
		return errors.New("must be a percentage or a fraction, such as 5% or 0.05")
	case percent:
		n /= 100
	case math.Abs(n) > 1:
		return errors.New("must be a percentage or a fraction, such as 5% or 0.05: for " + digits + " percent, write " + digits + "%")
	}
	*s = share(n)
	return nil
}
