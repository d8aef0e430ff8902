package tuningbench

import "time"

// side identifies what a phase measures: an empty request (the latency floor), variant A or variant B.
type side int

const (
	floor side = iota // the baseline: an empty request
	sideA
	sideB
	sides int = iota // the number of sides
)

// phase is a period in which one side is measured.
type phase struct {
	round int
	side  side
	// half is the half of the round, 0 or 1. A and B get the same requests within a half, and different requests in the
	// next half, because recently updated rows are faster to update again.
	half int
}

// phasesPerRound is the number of phases in a round.
const phasesPerRound = 5

// phases returns all phases in the order in which they run.
func phases(rounds int) []phase {
	var sequence []phase
	for r := range rounds {
		for i, s := range [phasesPerRound]side{floor, sideA, sideB, sideB, sideA} {
			sequence = append(sequence, phase{r, s, i / 3}) //nolint:mnd // the first half consists of the floor, A and B
		}
	}
	return sequence
}

// warmups is the number of unmeasured phases before the first round, one each for A and B.
const warmups = 2

// phaseLength returns the duration of one phase, so that all phases and warm-ups together take total.
func phaseLength(total time.Duration, rounds int) time.Duration {
	return total / time.Duration(len(phases(rounds))+warmups)
}

// arrivals is a schedule of requests at a fixed rate.
type arrivals struct {
	rate     float64 // requests per second
	duration time.Duration
	batch    int // selects the request numbers, which start at batch × count and seed the statements' arguments
}

// withBatch returns the schedule for batch n. Different batches have different request numbers.
func (a arrivals) withBatch(n int) arrivals {
	a.batch = n
	return a
}

// count returns the number of requests, which is at least one.
func (a arrivals) count() int { return max(1, int(a.rate*a.duration.Seconds())) }

// due returns the scheduled time of request n, relative to the start of the phase.
func (a arrivals) due(n int) time.Duration {
	return time.Duration(float64(n) / a.rate * float64(time.Second))
}
