package speed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/google/uuid"
)

// Mix is what requests are for, in shares of all. The rest ask for the treatments of units that
// come back.
type Mix struct {
	New       float64 `json:"new"` // treatments of a unit that nobody has seen
	Exposures float64 `json:"exposures"`
	Events    float64 `json:"events"`

	regulars int // only so many of the first units come back; 0: any
}

// Check says what is wrong with the shares, or nil.
func (m Mix) Check() error {
	const rounding = 1e-9
	if m.New >= 0 && m.Exposures >= 0 && m.Events >= 0 && m.New+m.Exposures+m.Events <= 1+rounding {
		return nil
	}
	return errors.New("these are shares of all requests: want each from 0 to 1, and at most 1 together")
}

func (m Mix) String() string {
	text := fmt.Sprintf("%.3g %% new units", 100*m.New)
	if m.Exposures+m.Events > 0 {
		text += fmt.Sprintf(", %.3g %% exposures, %.3g %% purchases", 100*m.Exposures, 100*m.Events)
	}
	return text
}

// people are the units of one service. Only one that has had its answer comes back.
type people struct {
	prefix string
	peer   bool // the service knows only of treatments, and is asked for them instead

	mu       sync.Mutex
	rng      *rand.Rand
	filled   int // units that were there from the beginning
	next     int
	answered []int
}

func newPeople(seed uint64) *people {
	return &people{prefix: fmt.Sprintf("bench-%d-", seed), rng: rand.New(rand.NewPCG(seed, 0x7370656564))}
}

func (p *people) id(unit int) string { return p.prefix + strconv.Itoa(unit) }

// draw returns the next request, and what to call after its answer.
func (p *people) draw(m Mix) (r request, answered func()) {
	if p == nil {
		return request{path: "/healthz"}, func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	x, known := p.rng.Float64(), p.filled+len(p.answered)
	if x < m.New || known == 0 {
		unit := p.filled + p.next
		p.next++
		return p.treatments(unit), func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answered = append(p.answered, unit)
		}
	}
	if m.regulars > 0 {
		known = min(known, m.regulars)
	}
	unit := p.rng.IntN(known)
	if unit >= p.filled {
		unit = p.answered[unit-p.filled]
	}
	switch {
	case p.peer || x >= m.New+m.Exposures+m.Events:
		return p.treatments(unit), func() {}
	case x < m.New+m.Exposures:
		return request{"/v1/exposures", `{` + p.unit(unit) + `,"experiments":["checkout_button","search_columns"]}`, `"exposed_at"`}, func() {}
	}
	purchase := fmt.Sprintf(`{"events":[{"id":"%s",%s,"type":"purchase","items_total":%d,"discounts":0,"currency":"EUR"}]}`,
		uuid.New(), p.unit(unit), 100+p.rng.IntN(20_000))
	return request{"/v1/events", purchase, `"accepted":1`}, func() {}
}

func (p *people) unit(n int) string { return `"unit":{"type":"user","id":"` + p.id(n) + `"}` }

func (p *people) treatments(unit int) request {
	return request{"/v1/treatments", `{` + p.unit(unit) + `}`, `"treatment":"`}
}
