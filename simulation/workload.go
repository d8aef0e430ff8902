package simulation

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// kind is the type of a simulated request.
type kind uint8

const (
	kindNew       kind = iota + 1 // requests the treatments of a new unit
	kindReturning                 // requests the treatments of a returning unit
	kindExposure                  // records a unit's exposures
	kindPurchase                  // sends a purchase event
	kindPing                      // an empty request, which measures the noise floor
)

func (k kind) String() string {
	switch k {
	case kindNew:
		return "treatments of a new unit"
	case kindReturning:
		return "treatments of a returning unit"
	case kindExposure:
		return "exposure"
	case kindPurchase:
		return "purchase"
	case kindPing:
		return "ping"
	}
	return "invalid"
}

// Requests for new units, exposures and purchases, each as a fraction of the treatment requests.
const (
	newShare    = 0.5
	exposeShare = 0.4
	buyShare    = 0.1
)

// arrival is one scheduled request.
type arrival struct {
	at         time.Duration // the scheduled time, relative to the start of the stream
	kind       kind
	unit       int                // the unit's number; new units are numbered consecutively from 0
	event      experiment.EventID // this field and the next two are set only for a purchase
	itemsTotal int64
	discounts  int64
}

// workload generates an endless stream of requests with Poisson arrivals and a fixed share of each kind. The stream
// depends only on the seed and the rate.
type workload struct {
	rng   *rand.Rand
	rate  float64 // requests of all kinds per second
	at    time.Duration
	units int // the number of units so far
}

// newWorkload returns a stream with rate treatment requests per second, plus exposures and purchases.
func newWorkload(seed uint64, rate float64) *workload {
	return &workload{rng: rand.New(rand.NewPCG(seed, 0x73686f70)), rate: rate * (1 + exposeShare + buyShare)}
}

func (w *workload) next() arrival {
	w.at += nextInterarrival(w.rng, w.rate)
	a := arrival{at: w.at, kind: w.pickKind()}
	if a.kind == kindNew {
		a.unit = w.units
		w.units++
		return a
	}
	a.unit = w.rng.IntN(w.units)
	if a.kind == kindPurchase {
		a.event = newEventID(w.rng)
		a.itemsTotal = 100 + w.rng.Int64N(20_000)
		a.discounts = w.rng.Int64N(a.itemsTotal / 4)
	}
	return a
}

func (w *workload) pickKind() kind {
	x := w.rng.Float64() * (1 + exposeShare + buyShare)
	switch {
	case w.units == 0 || x < newShare:
		return kindNew
	case x < 1:
		return kindReturning
	case x < 1+exposeShare:
		return kindExposure
	default:
		return kindPurchase
	}
}

// pings is the endless stream of empty requests.
type pings struct {
	rng  *rand.Rand
	rate float64
	at   time.Duration
}

func newPings(seed uint64, rate float64) *pings {
	return &pings{rng: rand.New(rand.NewPCG(seed, 0x70696e67)), rate: rate}
}

func (p *pings) next() arrival {
	p.at += nextInterarrival(p.rng, p.rate)
	return arrival{at: p.at, kind: kindPing}
}

// nextInterarrival returns a random time until the next arrival of a Poisson process.
func nextInterarrival(rng *rand.Rand, rate float64) time.Duration {
	return time.Duration(rng.ExpFloat64() / rate * float64(time.Second))
}

// newEventID generates a random (version 4) UUID.
func newEventID(rng *rand.Rand) experiment.EventID {
	var id experiment.EventID
	binary.BigEndian.PutUint64(id[:8], rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], rng.Uint64())
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}
