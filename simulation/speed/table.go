package speed

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/simulation"
)

const (
	turns     = 5    // the number of alternating rounds for each service
	hotUnits  = 1000 // the number of returning units, small enough for all nodes to cache them
	firstRate = 500  // the starting rate of Curves
	// goal is the target for the p99.9 latency above that of empty requests.
	goal = simulation.Millis(10 * time.Millisecond)
)

// Row holds the results of one service, measured while the other services are idle.
type Row struct {
	Name    string             `json:"name"`
	Latency simulation.Latency `json:"latency"`
	// New and Returning are the maximum requests per second for new and for returning units, as the median of the rounds.
	New       float64 `json:"new_per_second"`
	Returning float64 `json:"returning_per_second"`
}

// Table measures empty requests, the services with which xpd is compared, and xpd in alternating rounds.
func (b *Bench) Table(ctx context.Context) ([]Row, error) {
	b.logf("Measuring each service at %g requests per second, and at its maximum throughput …", b.Rate)
	callers := b.allCallers()
	samples := make([][]sample, len(callers))
	for range turns {
		for i, c := range callers {
			got, err := c.runOpenLoop(ctx, load{mix: b.Mix, rate: b.Rate, time: b.Each / turns})
			if err != nil {
				return nil, err
			}
			samples[i] = append(samples[i], got...)
		}
	}
	fresh, err := b.measureThroughputs(ctx, Mix{New: 1})
	if err != nil {
		return nil, err
	}
	if err := b.xpd.sendN(ctx, Mix{hotUnits: hotUnits}, 20*hotUnits); err != nil {
		return nil, err
	}
	returning, err := b.measureThroughputs(ctx, Mix{hotUnits: hotUnits})
	if err != nil {
		return nil, err
	}
	rows := make([]Row, len(callers))
	for i, c := range callers {
		rows[i] = Row{Name: c.name, Latency: summarise(samples[i]), New: fresh[i], Returning: returning[i]}
	}
	return rows, nil
}

// measureThroughputs returns the median requests per second of each service, in the order of allCallers.
func (b *Bench) measureThroughputs(ctx context.Context, m Mix) ([]float64, error) {
	callers := b.allCallers()
	rates := make([][]float64, len(callers))
	for range turns {
		for i, c := range callers {
			rate, err := c.measureThroughput(ctx, m, b.Each/(4*turns))
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	medians := make([]float64, len(callers))
	for i := range callers {
		medians[i] = median(rates[i])
	}
	return medians, nil
}

// Run holds the latencies of xpd and of concurrent empty requests at the same rate.
type Run struct {
	XPD   simulation.Latency `json:"xpd"`
	Empty simulation.Latency `json:"empty"`
}

// Above returns how much xpd's p99.9 latency exceeds that of the empty requests.
func (r Run) Above() simulation.Millis { return r.XPD.P999 - r.Empty.P999 }

// Runs performs n consecutive runs.
func (b *Bench) Runs(ctx context.Context, n int) ([]Run, error) {
	var runs []Run
	for i := range n {
		b.logf("Run %d of %d …", i+1, n)
		r, err := b.run(ctx, b.Each)
		if err != nil {
			return nil, err
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// run sends xpd's requests and empty requests concurrently for d, each at b.Rate, and returns both latencies.
func (b *Bench) run(ctx context.Context, d time.Duration) (Run, error) {
	return b.runBeside(ctx, b.xpd, b.empty, d)
}

// runBeside is like run for any pair of services.
func (b *Bench) runBeside(ctx context.Context, measured, empty *caller, d time.Duration) (r Run, err error) {
	g, ctx := errgroup.WithContext(ctx)
	for c, to := range map[*caller]*simulation.Latency{measured: &r.XPD, empty: &r.Empty} {
		g.Go(func() error {
			got, err := c.runOpenLoop(ctx, load{mix: b.Mix, rate: b.Rate, time: d})
			*to = summarise(got)
			return err
		})
	}
	err = g.Wait()
	return r, err
}

// Curve is the latency of one service at increasing rates.
type Curve struct {
	Name   string  `json:"name"`
	Points []Point `json:"points"`
}

// Point is the latency at a rate that the service sustained.
type Point struct {
	Rate    float64            `json:"rate"`
	Latency simulation.Latency `json:"latency"`
}

// Curves doubles the rate until no service sustains it.
func (b *Bench) Curves(ctx context.Context) ([]Curve, error) {
	const lastRate, maxMedian = 512_000, simulation.Millis(50 * time.Millisecond) // a service sustains a rate if its median latency is below the limit
	b.logf("Doubling the rate until no service sustains it …")
	callers := b.allCallers()
	curves := make([]Curve, len(callers))
	for step, rate := 0, float64(firstRate); rate <= lastRate; step, rate = step+1, 2*rate {
		for i, c := range callers {
			if curves[i].Name = c.name; len(curves[i].Points) < step {
				continue
			}
			got, err := c.runOpenLoop(ctx, load{mix: b.Mix, rate: rate, time: b.Each / 10})
			if err != nil {
				return nil, err
			}
			if l := summarise(got); l.P50 < maxMedian {
				curves[i].Points = append(curves[i].Points, Point{rate, l})
			}
		}
	}
	return curves, nil
}
