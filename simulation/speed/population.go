package speed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/google/uuid"
)

// Mix gives the kinds of request as fractions of all requests. The remainder are treatment requests for returning
// units.
type Mix struct {
	New       float64 `json:"new"` // treatment requests for new units
	Exposures float64 `json:"exposures"`
	Events    float64 `json:"events"`

	hotUnits int // returning units are chosen from this many units; 0 means all units
}

// Check returns an error if the fractions are invalid.
func (m Mix) Check() error {
	const rounding = 1e-9
	if m.New >= 0 && m.Exposures >= 0 && m.Events >= 0 && m.New+m.Exposures+m.Events <= 1+rounding {
		return nil
	}
	return errors.New("each share of the requests must be from 0 to 1, and their sum must be at most 1")
}

func (m Mix) String() string {
	text := fmt.Sprintf("%.3g %% new units", 100*m.New)
	if m.Exposures+m.Events > 0 {
		text += fmt.Sprintf(", %.3g %% exposures, %.3g %% purchases", 100*m.Exposures, 100*m.Events)
	}
	return text
}

// population generates the requests for one service. A unit can return only after its first request has finished.
type population struct {
	prefix string
	peer   bool // the service is a comparison service of simulation/peers, which gets treatment requests instead of exposures and events

	hasRandomEventIDs bool // event IDs are version 4 UUIDs, instead of the time-ordered version 7 that the SDKs send
	mayBeUnenrolled   bool // some units get no treatment

	mu       sync.Mutex
	rng      *rand.Rand
	filled   int   // the number of preloaded units
	next     int   // the number of new units so far
	answered []int // the new units whose first request has finished
}

func newPopulation(seed uint64) *population {
	return &population{prefix: fmt.Sprintf("bench-%d-", seed), rng: rand.New(rand.NewPCG(seed, 0x7370656564))}
}

func (p *population) id(unit int) string { return p.prefix + strconv.Itoa(unit) }

func (p *population) newEventID() uuid.UUID {
	if p.hasRandomEventIDs {
		return uuid.New()
	}
	return uuid.Must(uuid.NewV7())
}

// nextRequest returns the next request, and a function to call after the response.
func (p *population) nextRequest(m Mix) (r request, answered func()) {
	if p == nil {
		return request{path: "/healthz"}, func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	x, known := p.rng.Float64(), p.filled+len(p.answered)
	if x < m.New || known == 0 {
		unit := p.filled + p.next
		p.next++
		return p.treatmentsRequest(unit), func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answered = append(p.answered, unit)
		}
	}
	if m.hotUnits > 0 {
		known = min(known, m.hotUnits)
	}
	unit := p.rng.IntN(known)
	if unit >= p.filled {
		unit = p.answered[unit-p.filled]
	}
	switch {
	case p.peer || x >= m.New+m.Exposures+m.Events:
		return p.treatmentsRequest(unit), func() {}
	case x < m.New+m.Exposures:
		return request{"/v1/exposures", `{` + p.unitJSON(unit) + `,"experiments":["checkout_button","search_columns"]}`, `"exposed_at"`}, func() {}
	}
	purchase := fmt.Sprintf(`{"events":[{"id":"%s",%s,"type":"purchase","items_total":%d,"discounts":0,"currency":"EUR"}]}`,
		p.newEventID(), p.unitJSON(unit), 100+p.rng.IntN(20_000))
	return request{"/v1/events", purchase, `"accepted":1`}, func() {}
}

func (p *population) unitJSON(n int) string { return `"unit":{"type":"user","id":"` + p.id(n) + `"}` }

func (p *population) treatmentsRequest(unit int) request {
	want := `"treatment":"`
	if p.mayBeUnenrolled {
		want = `"treatments"`
	}
	return request{"/v1/treatments", `{` + p.unitJSON(unit) + `}`, want}
}
