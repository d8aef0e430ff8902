package tuningbench

import "time"

// side is what a phase measures.
type side int

const (
	floor side = iota // an empty request
	sideA
	sideB
	sides int = iota
)

// phase is a stretch of time in which one side is measured.
type phase struct {
	round int
	side  side
	// half of the round. A and B get the same requests in each, and other ones in the next:
	// rows that were just changed are quicker to change again.
	half int
}

// perRound is how many phases a round has.
const perRound = 5

// phases returns what is measured, in order.
func phases(rounds int) []phase {
	var all []phase
	for r := range rounds {
		for i, s := range [perRound]side{floor, sideA, sideB, sideB, sideA} {
			all = append(all, phase{r, s, i / 3}) //nolint:mnd // the floor, A and B come first
		}
	}
	return all
}

// warmups are the phases before the first round, one for each of A and B, that do not count.
const warmups = 2

// phaseLength returns how long each phase lasts if all of them take total.
func phaseLength(total time.Duration, rounds int) time.Duration {
	return total / time.Duration(len(phases(rounds))+warmups)
}

// arrivals is a schedule of requests at a fixed rate.
type arrivals struct {
	rate  float64 // a second
	last  time.Duration
	parts int // how many times as many requests have been before
}

// part returns the schedule whose requests are others than those of n parts before it.
func (a arrivals) part(n int) arrivals {
	a.parts = n
	return a
}

// count returns how many requests there are, at least one.
func (a arrivals) count() int { return max(1, int(a.rate*a.last.Seconds())) }

// due returns when request n is, from the start of the phase.
func (a arrivals) due(n int) time.Duration {
	return time.Duration(float64(n) / a.rate * float64(time.Second))
}
