package main

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/report/content"
)

// powerCmd runs a power analysis, which gives an experiment's required duration or its minimum detectable effect.
type powerCmd struct {
	Lift share `placeholder:"5%" help:"The lift that you want to see: how long does it take?"`
	Days int   `placeholder:"N" help:"The days that you have: which lift can be seen?"`

	Like       string `arg:"" optional:"" name:"key" help:"As --experiment."`
	Experiment string `placeholder:"KEY" help:"Plan with the traffic and the control of this experiment, which has run."`
	Metric     string `placeholder:"KEY" help:"Which of its metrics (default: the first goal)."`

	UnitsPerDay float64  `placeholder:"N" help:"By hand: new units a day, in all of the layer."`
	Rate        *share   `placeholder:"4%" help:"By hand: share of the units that convert."`
	Mean        *float64 `placeholder:"X" help:"By hand: mean of a metric that adds something up."`
	SD          *float64 `name:"sd" placeholder:"X" help:"By hand: its standard deviation over units."`

	Weights []int `placeholder:"1,1" help:"Of the treatments, the control first (default: those of the experiment, or two equal ones)."`
	Traffic share `placeholder:"100%" help:"Share of the layer that it gets (default: what the experiment had, or all)."`
	Goals   int   `placeholder:"N" help:"How many metrics decide (default: as in the experiment, or one)."`
	Power   share `default:"80%" help:"Chance to see an effect that is there."`

	BaselineDays int      `placeholder:"N" help:"Take account of what units did in so many days before, to see what it spares."`
	Correlation  *float64 `placeholder:"X" help:"Of what they do with what they did then (default: as measured, or 0.5)."`
	Levels       []int    `placeholder:"2,2" help:"Vary several things together, with so many levels each, to see what it spares."`

	Timeout time.Duration `default:"1m" help:"Give up after this long."`
	JSON    bool          `help:"Print JSON for scripts."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the plan.
func (c *powerCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	found, err := service.Reports().Power(ctx, content.PowerQuery{
		Lift: float64(c.Lift), Days: c.Days, Experiment: cmp.Or(c.Experiment, c.Like), Metric: c.Metric,
		UnitsPerDay: c.UnitsPerDay, Rate: (*float64)(c.Rate), Mean: c.Mean, SD: c.SD,
		Weights: c.Weights, Traffic: float64(c.Traffic), Goals: c.Goals, Power: float64(c.Power),
		BaselineDays: c.BaselineDays, Correlation: c.Correlation, Levels: c.Levels,
	})
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.out, c.JSON, found, found.WriteText)
}

// share is a fraction that can be written as 5% or 0.05.
type share float64

// UnmarshalText implements [encoding.TextUnmarshaler]. It rejects a number such as 5, which could mean 5% or 500%.
func (s *share) UnmarshalText(text []byte) error {
	digits, percent := strings.CutSuffix(string(text), "%")
	n, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	switch {
	case err != nil || math.IsNaN(n):
		return errors.New("must be a share such as 5% or 0.05")
	case percent:
		n /= 100
	case math.Abs(n) > 1:
		return errors.New("must be a share such as 5% or 0.05: for " + digits + " percent, say " + digits + "%")
	}
	*s = share(n)
	return nil
}
