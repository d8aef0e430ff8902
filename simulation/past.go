package simulation

import (
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Sizes of the past that Furnish makes up.
const (
	pastDays     = 28
	pastVisitors = 400 // on a usual day
)

// Furnish gives the experiments of Samples a past: some ten thousand people who came in the
// weeks before now, what they saw and what they bought, so that reports have something to
// tell. Fewer of those buy who see five columns, and more who see a green button.
func Furnish(ctx context.Context, c *client.Client, now time.Time) error {
	p := newPast(now)
	for _, e := range Samples() {
		for batch := range slices.Chunk(p.assigned[e.Key], client.MaxImportRows) {
			if _, err := c.ImportAssignments(ctx, client.AssignmentImport{Experiment: e.Key, UnitType: unitType, Exposed: true, Rows: batch}); err != nil {
				return fmt.Errorf("make up a past: %w", err)
			}
		}
	}
	for batch := range slices.Chunk(p.events, client.MaxImportRows/4) { // which has to fit client.MaxImportBytes
		if _, err := c.ImportEvents(ctx, client.EventImport{UnitType: unitType, Rows: batch}); err != nil {
			return fmt.Errorf("make up a past: %w", err)
		}
	}
	return nil
}

// past is the same for each seed, but for its days.
type past struct {
	rng      *rand.Rand
	now      time.Time
	assigned map[string][]client.ImportedAssignment // by experiment
	events   []client.ImportedEvent
}

func newPast(now time.Time) *past {
	p := &past{rng: rand.New(rand.NewPCG(1, 2)), now: now, assigned: map[string][]client.ImportedAssignment{}}
	person := 0
	for ago := pastDays; ago > 0; ago-- {
		begin := now.AddDate(0, 0, -ago)
		visitors := pastVisitors * (1 + 0.1*p.rng.NormFloat64())
		if day := begin.Weekday(); day == time.Saturday || day == time.Sunday {
			visitors *= 1.4
		}
		for range int(visitors) {
			person++
			p.visit(fmt.Sprintf("c-%d", 10_000+person), begin.Add(time.Duration(p.rng.Int64N(int64(24*time.Hour)))))
		}
	}
	return p
}

// visit has somebody come for the first time, look around, perhaps buy, and perhaps come back.
func (p *past) visit(who string, at time.Time) {
	buys := 0.09
	for _, e := range Samples() {
		t := p.draw(e.Treatments)
		p.assigned[e.Key] = append(p.assigned[e.Key], client.ImportedAssignment{Unit: who, Treatment: t, AssignedAt: at})
		switch t {
		case "green":
			buys *= 1.25
		case "five":
			buys *= 0.8
		}
	}
	device := experiment.StringValue([]string{"mobile", "mobile", "desktop"}[p.rng.IntN(3)])
	for at.Before(p.now) {
		p.did(who, "session", at, device)
		p.did(who, "view", at.Add(20*time.Second), device)
		if p.rng.Float64() < buys {
			p.buy(who, at.Add(time.Duration(3+p.rng.IntN(20))*time.Minute), device)
		}
		if p.rng.Float64() > 0.25 {
			return
		}
		at = at.Add(time.Duration(6+p.rng.IntN(200)) * time.Hour)
	}
}

func (p *past) draw(treatments []client.Arm) string {
	all := 0
	for _, t := range treatments {
		all += t.Weight
	}
	n := p.rng.IntN(all)
	for _, t := range treatments {
		if n -= t.Weight; n < 0 {
			return t.Key
		}
	}
	return ""
}

func (p *past) did(who, what string, at time.Time, device experiment.Value) *client.ImportedEvent {
	id := uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%s %s %d", who, what, len(p.events)))
	country := experiment.StringValue([]string{"DE", "DE", "DE", "FR", "FR", "PL"}[crc32.ChecksumIEEE([]byte(who))%6])
	p.events = append(p.events, client.ImportedEvent{
		ID: id.String(), Unit: who, Type: what, OccurredAt: at, Properties: map[string]experiment.Value{"device": device, "country": country},
	})
	return &p.events[len(p.events)-1]
}

// buy has one of twenty give the goods back.
func (p *past) buy(who string, at time.Time, device experiment.Value) {
	if at.After(p.now) {
		return
	}
	total, off := int64(100*math.Exp(3.6+0.6*p.rng.NormFloat64())), int64(0)
	if p.rng.IntN(4) == 0 {
		off = total / 10
	}
	order := fmt.Sprintf("A%d", 50_000+len(p.events))
	e := p.did(who, experiment.EventPurchase, at, device)
	e.ItemsTotal, e.Discounts, e.Currency, e.OrderID = &total, &off, "EUR", order
	if back := at.AddDate(0, 0, 5); p.rng.IntN(20) == 0 && back.Before(p.now) {
		gone, none := -total, -off
		e := p.did(who, experiment.EventPurchase, back, device)
		e.ItemsTotal, e.Discounts, e.Currency, e.OrderID = &gone, &none, "EUR", order
	}
}
