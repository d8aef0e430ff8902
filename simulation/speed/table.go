package speed

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/simulation"
)

const (
	turns     = 5    // into which the time of each service is divided
	regulars  = 1000 // units that come back so often that all nodes remember them
	firstRate = 500  // of curves
	// goal is how much longer than an empty request 99.9 % of requests may take.
	goal = simulation.Millis(10 * time.Millisecond)
)

// Row is how fast one service is, while the others rest.
type Row struct {
	Name    string             `json:"name"`
	Latency simulation.Latency `json:"latency"`
	// As fast as it can go, in requests a second: the median of the turns.
	New       float64 `json:"new_per_second"`
	Returning float64 `json:"returning_per_second"`
}

// Table measures an empty request, the peers and xpd, in turns.
func (b *Bench) Table(ctx context.Context) ([]Row, error) {
	b.say("Measuring each service at %g requests a second, and as fast as it can go …", b.Rate)
	all := b.all()
	samples := make([][]sample, len(all))
	for range turns {
		for i, c := range all {
			got, err := c.at(ctx, load{mix: b.Mix, rate: b.Rate, time: b.Each / turns})
			if err != nil {
				return nil, err
			}
			samples[i] = append(samples[i], got...)
		}
	}
	fresh, err := b.mostOfEach(ctx, Mix{New: 1})
	if err != nil {
		return nil, err
	}
	if err := b.xpd.times(ctx, Mix{regulars: regulars}, 20*regulars); err != nil {
		return nil, err
	}
	returning, err := b.mostOfEach(ctx, Mix{regulars: regulars})
	if err != nil {
		return nil, err
	}
	rows := make([]Row, len(all))
	for i, c := range all {
		rows[i] = Row{Name: c.name, Latency: summarise(samples[i]), New: fresh[i], Returning: returning[i]}
	}
	return rows, nil
}

func (b *Bench) mostOfEach(ctx context.Context, m Mix) ([]float64, error) {
	all := b.all()
	rates := make([][]float64, len(all))
	for range turns {
		for i, c := range all {
			rate, err := c.most(ctx, m, b.Each/(4*turns))
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
		}
	}
	medians := make([]float64, len(all))
	for i := range all {
		medians[i] = median(rates[i])
	}
	return medians, nil
}

// Run is xpd and as many empty requests at the same time.
type Run struct {
	XPD   simulation.Latency `json:"xpd"`
	Empty simulation.Latency `json:"empty"`
}

// Above is what the goal is about.
func (r Run) Above() simulation.Millis { return r.XPD.P999 - r.Empty.P999 }

// Runs makes so many in a row.
func (b *Bench) Runs(ctx context.Context, n int) ([]Run, error) {
	var all []Run
	for i := range n {
		b.say("Run %d of %d …", i+1, n)
		r, err := b.run(ctx, b.Each)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

func (b *Bench) run(ctx context.Context, d time.Duration) (r Run, err error) {
	g, ctx := errgroup.WithContext(ctx)
	for c, to := range map[*caller]*simulation.Latency{b.xpd: &r.XPD, b.empty: &r.Empty} {
		g.Go(func() error {
			got, err := c.at(ctx, load{mix: b.Mix, rate: b.Rate, time: d})
			*to = summarise(got)
			return err
		})
	}
	err = g.Wait()
	return r, err
}

// Curve is the latency of one service at growing rates.
type Curve struct {
	Name   string  `json:"name"`
	Points []Point `json:"points"`
}

// Point is a rate that a service has kept up with.
type Point struct {
	Rate    float64            `json:"rate"`
	Latency simulation.Latency `json:"latency"`
}

// Curves doubles the rate until no service keeps up with it.
func (b *Bench) Curves(ctx context.Context) ([]Curve, error) {
	const lastRate, behind = 512_000, simulation.Millis(50 * time.Millisecond)
	b.say("Doubling the rate until nobody keeps up …")
	all := b.all()
	curves := make([]Curve, len(all))
	for step, rate := 0, float64(firstRate); rate <= lastRate; step, rate = step+1, 2*rate {
		for i, c := range all {
			if curves[i].Name = c.name; len(curves[i].Points) < step {
				continue
			}
			got, err := c.at(ctx, load{mix: b.Mix, rate: rate, time: b.Each / 10})
			if err != nil {
				return nil, err
			}
			if l := summarise(got); l.P50 < behind {
				curves[i].Points = append(curves[i].Points, Point{rate, l})
			}
		}
	}
	return curves, nil
}
