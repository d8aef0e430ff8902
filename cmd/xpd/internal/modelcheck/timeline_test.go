package modelcheck

import (
	"slices"
	"sync"
	"time"
)

// All stories share one timeline. The shop delivers its data in rounds, and the operator acts after the deliveries of a round.
const (
	day         = 24 * time.Hour
	roundLength = 3 * day

	earlyArchiveRound = 4  // archives January, which has baselines
	startRound        = 7  // February 11
	liveRound         = 11 // the reports of the running experiment
	stopRound         = 14 // March 4
	lateArchiveRound  = 16 // archives January and February
	lastRound         = 19

	// Each archiving is repeated in the next round, for the data that has arrived since. The round after that restores all files.
	archivedRounds = 2
)

var (
	opening   = time.Date(2026, time.January, 18, 0, 45, 0, 0, time.UTC)
	startedAt = endOfRound(startRound).Add(operatorDelay)
	stoppedAt = endOfRound(stopRound).Add(operatorDelay)
)

// These delays follow the end of a round.
const (
	erasureDelay  = 30 * time.Second
	operatorDelay = time.Minute
)

// endOfRound returns the time at which the round's data arrives.
func endOfRound(round int) time.Time { return opening.Add(time.Duration(round+1) * roundLength) }

// roundOf returns the first round that can deliver a fact.
func roundOf(at time.Time) int { return int(at.Sub(opening) / roundLength) }

// isArchivedIn reports whether some months are archived while the data of a round arrives.
func isArchivedIn(round int) bool {
	return slices.ContainsFunc([]int{earlyArchiveRound, lateArchiveRound}, func(from int) bool { return round > from && round <= from+archivedRounds })
}

// clock is xpd's simulated clock. Each reading advances the clock by the step.
type clock struct {
	mu   sync.Mutex
	now  time.Time
	step time.Duration
}

func (c *clock) set(now time.Time, step time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now, c.step = now, step
}

func (c *clock) read() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(c.step)
	return c.now
}
