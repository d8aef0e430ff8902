package runplan_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/runplan"
)

func TestSchedule(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Date(2026, time.March, 10, 12, 0, 0, 0, time.UTC)
	in := func(days int) *time.Time { return new(now.AddDate(0, 0, days)) }
	for _, c := range []struct {
		name            string
		start, end      *time.Time
		days, endsAfter int
	}{
		{"no schedule", nil, nil, 28, 28},
		{"an end", nil, in(10), 10, 10},
		{"a later start", in(3), nil, 28, 31},
		{"a later start and an end", in(3), in(10), 7, 10},
		{"a past start", in(-3), in(10), 10, 10},
		{"a past end", in(-3), in(-1), 28, 28},
		{"an end now", nil, in(0), 28, 28},
		{"an end before the start", in(5), in(4), 28, 33},
	} {
		if got := runplan.Duration(c.start, c.end, now); got != time.Duration(c.days)*day {
			t.Errorf("%s: Duration = %v, want %d days", c.name, got, c.days)
		}
		if got, want := runplan.ExpectedEnd(c.start, c.end, now), *in(c.endsAfter); !got.Equal(want) {
			t.Errorf("%s: ExpectedEnd = %v, want %v", c.name, got, want)
		}
	}
}

func TestTuneUnits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		traffic        float64
		maxUnits, want int64
	}{
		{0, 0, 5000},
		{0, 1_000_000, 5000},
		{25_000, 0, 5000},
		{100_000, 0, 20_000},
		{100_000, 50_000, 20_000},
		{100_000, 8000, 8000},
		{100_000, 100, 5000},
		{25e9, 0, 5e9},
	} {
		if got := runplan.TuneUnits(c.traffic, c.maxUnits); got != c.want {
			t.Errorf("TuneUnits(%g, %d) = %d, want %d", c.traffic, c.maxUnits, got, c.want)
		}
	}
}

// Above its minimum, the tuned size exceeds neither the traffic nor the limit. More traffic or no limit never lowers the size.
func TestTuneUnits_isBoundedAndMonotonic(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		traffic, limit := random.Int64N(1<<random.IntN(32)), 1+random.Int64N(1<<random.IntN(32))
		got := runplan.TuneUnits(float64(traffic), limit)
		if got < runplan.MinTunedUnits || got > max(min(traffic, limit), runplan.MinTunedUnits) ||
			got > runplan.TuneUnits(float64(traffic+random.Int64N(1000)), limit) || got > runplan.TuneUnits(float64(traffic), 0) {
			t.Fatalf("TuneUnits(%d, %d) = %d", traffic, limit, got)
		}
	}
}
