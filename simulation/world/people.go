package world

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// Unit types. Every person has one unit of each type.
const (
	User   = "user"
	Device = "device"
)

// World specifies a simulated shop: the seed, the number of users and the time span.
type World struct {
	Seed     uint64
	People   int
	Start    time.Time
	Duration time.Duration
}

// Name returns the prefix of the keys of all objects that the world creates.
func (w World) Name() string { return fmt.Sprintf("s%d", w.Seed) }

// rng returns an independent random number generator for each combination of stream and index.
func (w World) rng(stream, no uint64) *rand.Rand {
	return rand.New(rand.NewPCG(w.Seed<<8|stream, no))
}

// Identifiers of the independent streams of random numbers.
const (
	streamPerson = iota + 1
	streamVisit
	streamEdits
	streamFaults
)

// Faults returns the random number generator for choosing faults.
func (w World) Faults() *rand.Rand { return w.rng(streamFaults, 0) }

// Kind is the category of a person.
type Kind uint8

// Kinds of people.
const (
	Customer Kind = iota
	Bot           // requests treatments but sends no events
	Staff         // belongs to a segment that some experiments exclude
)

// Attributes are a person's targeting attributes. The zero value stands for a request without attributes.
type Attributes struct {
	Country string
	Age     int
	Plan    string
}

// Map returns the attributes in the format of a treatment request.
func (a Attributes) Map() map[string]any {
	if a == (Attributes{}) {
		return nil
	}
	return map[string]any{"country": a.Country, "age": a.Age, "plan": a.Plan}
}

// Person is a simulated user.
type Person struct {
	No     int
	Kind   Kind
	Family string // the format of the user ID, such as "UUIDs"
	User   client.Unit
	Device client.Unit

	attributes   Attributes
	upgradeVisit int // the number of the first visit at which the plan is "pro"
}

// Attributes returns the person's attributes at a visit. Visits are numbered from 0.
func (p Person) Attributes(visit int) Attributes {
	a := p.attributes
	if visit >= p.upgradeVisit {
		a.Plan = "pro"
	}
	return a
}

// Person returns the person with the given number, starting from 0.
func (w World) Person(no int) Person {
	rng := w.rng(streamPerson, uint64(no)) //nolint:gosec // not negative
	p := Person{No: no, upgradeVisit: 1 + rng.IntN(8)}
	p.Family, p.User.ID = w.userID(no, rng)
	p.User.Type = User
	p.Device = client.Unit{Type: Device, ID: fmt.Sprintf("%s-%016x", w.Name(), rng.Uint64())}
	p.attributes = Attributes{
		Country: []string{"DE", "DE", "DE", "FR", "FR", "US"}[rng.IntN(6)], Age: 14 + rng.IntN(60), Plan: []string{"free", "free", "pro"}[rng.IntN(3)],
	}
	switch n := rng.IntN(100); {
	case n < 3:
		p.Kind = Bot
	case n < 5:
		p.Kind = Staff
	}
	return p
}

// userID returns a user ID in one of several realistic formats, some of which expose weak hash functions.
func (w World) userID(no int, rng *rand.Rand) (family, id string) {
	const families = 6
	nth := no / families
	switch no % families {
	case 0:
		return "numbers", fmt.Sprint(w.Seed*10_000_000 + uint64(nth)) //nolint:gosec // not negative
	case 1:
		return "padded numbers", fmt.Sprintf("%s-%08d", w.Name(), nth)
	case 2:
		return "UUIDs", randomUUID(rng)
	case 3:
		return "e-mails", fmt.Sprintf("%s.%d@%s.example", []string{"anna", "bob", "carla", "dan"}[rng.IntN(4)], nth, w.Name())
	case 4:
		return "unicode", fmt.Sprintf("Зоя-%d-東京-%s", nth, w.Name())
	default:
		return "long prefixes", strings.Repeat("shop-", 40) + fmt.Sprintf("%s-%d", w.Name(), nth)
	}
}

func randomUUID(rng *rand.Rand) string {
	a, b := rng.Uint64(), rng.Uint64()
	a, b = a&^0xf000|0x4000, b&^(3<<62)|2<<62 // version 4, variant 1
	return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", a>>32, a>>16&0xffff, a&0xffff, b>>48, b&(1<<48-1))
}
