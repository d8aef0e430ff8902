package simulation

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// BenchOptions configures Bench. Steady is how long latency is measured without faults, and Rounds is how often each
// fault is injected afterwards.
type BenchOptions struct {
	Options
	Steady time.Duration
	Rounds int
}

// Bench measures the latency of a healthy cluster under steady load, and then the write pauses during repeated faults. A write
// pause is the longest time in which no new assignment was acknowledged.
func Bench(ctx context.Context, c *localcluster.Cluster, o BenchOptions) (Report, error) {
	return Drive(ctx, c, o.Options, func(ctx context.Context, s *Session) error {
		s.Say("sending %g assignment requests per second, and half as many exposures and purchases", o.Rate)
		if err := s.Hold(ctx, warmUp); err != nil {
			return err
		}
		s.Warm()
		if err := s.Hold(ctx, o.Steady); err != nil {
			return err
		}
		for range o.Rounds {
			for _, disturb := range []func(context.Context, *Session) error{killPostgres, killAndRestartNode, switchOver} {
				if err := disturb(ctx, s); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// Pause summarizes the write pauses for one kind of fault.
type Pause struct {
	Name   string `json:"name"`
	Rounds int    `json:"rounds"`
	P50    Millis `json:"p50_ms"`
	Max    Millis `json:"max_ms"`
}

// Pauses returns a summary for each kind of fault, in the order of first occurrence.
func (r Report) Pauses() []Pause {
	var names []string
	pauses := map[string][]time.Duration{}
	for _, d := range r.Disturbances {
		if !slices.Contains(names, d.Name) {
			names = append(names, d.Name)
		}
		pauses[d.Name] = append(pauses[d.Name], time.Duration(d.Pause))
	}
	out := make([]Pause, len(names))
	for i, name := range names {
		p := pauses[name]
		slices.Sort(p)
		out[i] = Pause{Name: name, Rounds: len(p), P50: Millis(quantile(p, 0.5)), Max: Millis(quantile(p, 1))}
	}
	return out
}

// WritePauses writes the summary of the write pauses as a text table.
func (r Report) WritePauses(w io.Writer) error {
	rows := []string{"\trounds\tp50\tmax\ttarget"}
	for _, p := range r.Pauses() {
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s\t≤ %s",
			p.Name, p.Rounds, formatMillis(p.P50), formatMillis(p.Max), formatMillis(targetPause(p.Name))))
	}
	var b strings.Builder
	writeTable(&b, "Write pauses", rows...)
	_, err := io.WriteString(w, b.String())
	return err
}
