package refresh_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/report/internal/refresh"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// largeRun is the result of a month-old run with live traffic, which the alerts request and nobody views.
func largeRun(age time.Duration) refresh.State {
	return refresh.State{
		Facts:       refresh.Facts{ValidFor: day, GrowthRows: 5_000_000, RunAge: 30 * day},
		MinInterval: 30 * time.Second, Age: age, NewChanges: 1, SinceView: year,
	}
}

func TestDecide_dueAges(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*refresh.State)
		want   time.Duration // the first age at which the result is due
	}{
		"a trickle of data":          {func(*refresh.State) {}, time.Hour},
		"no new data":                {func(s *refresh.State) { s.NewChanges = 0 }, day},
		"no new data, but a viewer":  {func(s *refresh.State) { s.NewChanges, s.SinceView, s.IsGuarded = 0, 0, true }, day},
		"a window that closes":       {func(s *refresh.State) { s.NewChanges, s.ValidFor = 0, 7*time.Minute }, 7 * time.Minute},
		"a window that nobody needs": {func(s *refresh.State) { s.ValidFor, s.SinceRequest = 7*time.Minute, 20*time.Hour }, 5 * time.Hour},
		"drift":                      {func(s *refresh.State) { s.NewChanges, s.Drifts, s.IsGuarded = 0, true, true }, day},
		"drift and a viewer":         {func(s *refresh.State) { s.NewChanges, s.Drifts, s.SinceView = 0, true, 0 }, 30 * time.Second},
		"a viewer":                   {func(s *refresh.State) { s.SinceView = 0 }, 30 * time.Second},
		"growth":                     {func(s *refresh.State) { s.NewChanges = int64(s.Age.Seconds()) * 5000 }, 1000 * time.Second},
		"fast growth":                {func(s *refresh.State) { s.NewChanges = 1e9 }, 5 * time.Minute},
		"traffic after the stop":     {func(s *refresh.State) { s.NewChanges, s.GrowthRows = 1e9, 0 }, time.Hour},
		"a guardrail":                {func(s *refresh.State) { s.IsGuarded = true }, 10 * time.Minute},
		"a guardrail of five hours":  {func(s *refresh.State) { s.IsGuarded, s.RunAge = true, 5*time.Hour }, 3 * time.Minute},
		"a guardrail of a new run":   {func(s *refresh.State) { s.IsGuarded, s.RunAge = true, time.Minute }, 30 * time.Second},
		"a limit that is near":       {func(s *refresh.State) { s.IsGuarded, s.UnitsToLimit, s.NewChanges = true, 90, int64(s.Age.Seconds()) }, 90 * time.Second},
		"an import":                  {func(s *refresh.State) { s.LacksImport, s.SinceImport = true, s.Age }, 3 * time.Second},
		"a frequent feed":            {func(s *refresh.State) { s.LacksImport, s.SinceImport, s.EarlyRefreshes = true, s.Age, 3 }, time.Hour},
	} {
		var age time.Duration
		for ; age < 2*day; age += time.Second {
			s := largeRun(age)
			if tt.change(&s); refresh.Decide(s).IsDue {
				break
			}
		}
		if age != tt.want {
			t.Errorf("with %s, the result is due after %v, want %v", name, age, tt.want)
		}
	}
}

// simulatedResult is a stored result in a simulation of one node that refreshes one result at a time.
type simulatedResult struct {
	facts                refresh.Facts
	cost                 time.Duration
	isViewed             bool // a client requests the result all the time
	computedAt, maxDelay time.Duration
}

func (r *simulatedResult) decide(now time.Duration) refresh.Decision {
	s := refresh.State{Facts: r.facts, MinInterval: max(30*time.Second, 2*r.cost), Age: now - r.computedAt, SinceView: year}
	if s.NewChanges = int64(s.Age.Seconds() * 3400); r.isViewed {
		s.SinceView = s.Age - time.Second
	}
	return refresh.Decide(s)
}

// simulate runs the refreshes of a day under steady traffic, and returns the share of the time that they took.
func simulate(results []*simulatedResult) (busyShare float64) {
	var now, busy time.Duration
	for now < day {
		var next *simulatedResult
		for _, r := range results {
			if d := r.decide(now); d.IsDue && (next == nil || d.Slack < next.decide(now).Slack) {
				next = r
			}
		}
		if next == nil {
			now += 2 * time.Second
			continue
		}
		next.maxDelay, next.computedAt = max(next.maxDelay, now+next.cost-next.computedAt), now
		now, busy = now+next.cost, busy+next.cost
	}
	for _, r := range results {
		r.maxDelay = max(r.maxDelay, now-r.computedAt)
	}
	return float64(busy) / float64(now)
}

func TestDecide_guardsTenLargeRunsCheaply(t *testing.T) {
	t.Parallel()
	var results []*simulatedResult
	for range 10 {
		r := &simulatedResult{facts: largeRun(0).Facts, cost: 10 * time.Second}
		r.facts.IsGuarded = true
		results = append(results, r)
	}
	if share := simulate(results); share > 0.2 {
		t.Errorf("the refreshes take %.0f %% of the time", 100*share)
	}
	for i, r := range results {
		if r.maxDelay > 15*time.Minute {
			t.Errorf("an event reaches result %d after up to %v", i, r.maxDelay)
		}
	}
}

// However many results compete, each is computed within its longest interval, its grace and one round of all results.
func TestDecide_starvesNoResult(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var results []*simulatedResult
		var round time.Duration
		for range 2 + random.IntN(30) {
			r := &simulatedResult{facts: largeRun(0).Facts, cost: time.Duration(1+random.IntN(120)) * time.Second, isViewed: random.IntN(3) == 0}
			r.facts.IsGuarded, r.facts.RunAge = random.IntN(2) == 0, []time.Duration{time.Minute, 30 * day}[random.IntN(2)]
			results, round = append(results, r), round+r.cost
		}
		simulate(results)
		for i, r := range results {
			if limit := time.Hour + 15*time.Minute + round + r.cost; r.maxDelay > limit {
				t.Errorf("seed %d: result %d was up to %v old, want at most %v", seed, i, r.maxDelay, limit)
			}
		}
	}
}

func TestDecide_hurriesOnlyLateGuardrails(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		age             time.Duration
		isGuarded, want bool
	}{{12 * time.Minute, true, false}, {13 * time.Minute, true, true}, {2 * time.Hour, false, false}} {
		s := largeRun(tt.age)
		s.IsGuarded = tt.isGuarded
		if d := refresh.Decide(s); !d.IsDue || d.IsOverdue != tt.want {
			t.Errorf("%+v: the decision is %+v", tt, d)
		}
	}
}
