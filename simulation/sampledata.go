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

// Size of the synthetic history that Furnish generates.
const (
	historyDays   = 28
	dailyVisitors = 400 // new visitors on an average weekday
)

// Furnish seeds the experiments of Samples with synthetic history, so that their reports have results. It imports the
// assignments, exposures and events of about ten thousand users in the four weeks before now. The treatment with five
// columns lowers the conversion rate, and the green button raises it.
func Furnish(ctx context.Context, c *client.Client, now time.Time) error {
	return newSampleData(now).store(ctx, c)
}

// store imports the assignments, exposures and events.
func (p *sampleData) store(ctx context.Context, c *client.Client) error {
	for _, e := range Samples() {
		for batch := range slices.Chunk(p.assigned[e.Key], client.MaxImportRows) {
			if _, err := c.ImportAssignments(ctx, client.AssignmentImport{Experiment: e.Key, UnitType: unitType, Exposed: true, Rows: batch}); err != nil {
				return fmt.Errorf("import sample data: %w", err)
			}
		}
	}
	for batch := range slices.Chunk(p.events, client.MaxImportRows/4) { // smaller batches stay below client.MaxImportBytes
		if _, err := c.ImportEvents(ctx, client.EventImport{UnitType: unitType, Rows: batch}); err != nil {
			return fmt.Errorf("import sample data: %w", err)
		}
	}
	return nil
}

// sampleData generates the synthetic history. The random seed is fixed, so the result depends only on now.
type sampleData struct {
	rng      *rand.Rand
	now      time.Time
	assigned map[string][]client.ImportedAssignment // by experiment
	events   []client.ImportedEvent
}

func newSampleData(now time.Time) *sampleData {
	p := &sampleData{rng: rand.New(rand.NewPCG(1, 2)), now: now, assigned: map[string][]client.ImportedAssignment{}}
	person := 0
	for ago := historyDays; ago > 0; ago-- {
		begin := now.AddDate(0, 0, -ago)
		visitors := dailyVisitors * (1 + 0.1*p.rng.NormFloat64())
		if day := begin.Weekday(); day == time.Saturday || day == time.Sunday {
			visitors *= 1.4
		}
		for range int(visitors) {
			person++
			p.addUser(fmt.Sprintf("c-%d", 10_000+person), begin.Add(time.Duration(p.rng.Int64N(int64(24*time.Hour)))))
		}
	}
	return p
}

// addUser generates one user's first visit and any return visits, each with a possible purchase.
func (p *sampleData) addUser(unitID string, at time.Time) {
	purchaseRate := 0.09
	for _, e := range Samples() {
		t := p.pickTreatment(e.Treatments)
		p.assigned[e.Key] = append(p.assigned[e.Key], client.ImportedAssignment{Unit: unitID, Treatment: t, AssignedAt: at})
		switch t {
		case "green":
			purchaseRate *= 1.25
		case "five":
			purchaseRate *= 0.8
		}
	}
	device := experiment.StringValue([]string{"mobile", "mobile", "desktop"}[p.rng.IntN(3)])
	for at.Before(p.now) {
		p.addEvent(unitID, "session", at, device)
		p.addEvent(unitID, "view", at.Add(20*time.Second), device)
		if p.rng.Float64() < purchaseRate {
			p.addPurchase(unitID, at.Add(time.Duration(3+p.rng.IntN(20))*time.Minute), device)
		}
		if p.rng.Float64() > 0.25 {
			return
		}
		at = at.Add(time.Duration(6+p.rng.IntN(200)) * time.Hour)
	}
}

func (p *sampleData) pickTreatment(treatments []client.Arm) string {
	totalWeight := 0
	for _, t := range treatments {
		totalWeight += t.Weight
	}
	n := p.rng.IntN(totalWeight)
	for _, t := range treatments {
		if n -= t.Weight; n < 0 {
			return t.Key
		}
	}
	return ""
}

// addEvent appends an event and returns a pointer to it, which is valid until the next event is added.
func (p *sampleData) addEvent(unitID, eventType string, at time.Time, device experiment.Value) *client.ImportedEvent {
	id := uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%s %s %d", unitID, eventType, len(p.events)))
	country := experiment.StringValue([]string{"DE", "DE", "DE", "FR", "FR", "PL"}[crc32.ChecksumIEEE([]byte(unitID))%6])
	p.events = append(p.events, client.ImportedEvent{
		ID: id.String(), Unit: unitID, Type: eventType, OccurredAt: at, Properties: map[string]experiment.Value{"device": device, "country": country},
	})
	return &p.events[len(p.events)-1]
}

// addPurchase adds a purchase. One in twenty purchases is refunded later.
func (p *sampleData) addPurchase(unitID string, at time.Time, device experiment.Value) {
	if at.After(p.now) {
		return
	}
	total, discount := int64(100*math.Exp(3.6+0.6*p.rng.NormFloat64())), int64(0)
	if p.rng.IntN(4) == 0 {
		discount = total / 10
	}
	order := fmt.Sprintf("A%d", 50_000+len(p.events))
	e := p.addEvent(unitID, experiment.EventPurchase, at, device)
	e.ItemsTotal, e.Discounts, e.Currency, e.OrderID = &total, &discount, "EUR", order
	if refundedAt := at.AddDate(0, 0, 5); p.rng.IntN(20) == 0 && refundedAt.Before(p.now) {
		refund, refundedDiscount := -total, -discount
		e := p.addEvent(unitID, experiment.EventPurchase, refundedAt, device)
		e.ItemsTotal, e.Discounts, e.Currency, e.OrderID = &refund, &refundedDiscount, "EUR", order
	}
}
