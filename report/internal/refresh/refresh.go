// Package refresh decides when a stored result is computed again. It does no I/O, and reads no clock.
//
// A result that neither new data nor time has changed is never due. Otherwise several needs can make the result due, each from a certain age of the
// result and with a deadline. Due results are computed in the order of their deadlines. A deadline does not move away, so no result starves.
package refresh

import "time"

// The ages at which a result with changed inputs becomes due.
const (
	// MaxValidity limits how long a result counts as current, because the count of changes misses SQL that disables triggers.
	MaxValidity = 24 * time.Hour
	// YoungRun is the time after its first exposure for which the guardrails of a run precede everything else.
	YoungRun = time.Hour

	maxAge        = time.Hour
	maxGuardedAge = 10 * time.Minute // leaves five minutes for another result and the computation, so that a guardrail acts within a quarter of an hour
	overdueAge    = 13 * time.Minute // A guarded result of this age no longer pauses for requests.
	runShare      = 100              // A guarded result is due once it lacks a hundredth of the run's duration.
	idleShare     = 4                // The maximum age is at least a quarter of the time since the last request.
	growthRest    = 10               // Growth alone makes a result due only after this multiple of its minimum interval.

	// settleTime lets each part of an import postpone the refresh until the last part.
	settleTime = 3 * time.Second
	// maxEarlyRefreshes is the number of consecutive imports after which further imports count as ordinary growth, as with a frequent feed.
	maxEarlyRefreshes = 3
	// watchTime is how long after its last request a result counts as watched. Guardrails and alerts send requests more often.
	watchTime = 5 * time.Minute
)

// The times for which a due result may wait for other results.
const (
	clientGrace  = 30 * time.Second
	monitorGrace = time.Minute
	routineGrace = 15 * time.Minute
)

// Facts is what a computation has learned about its result. The JSON form is stored with the result.
type Facts struct {
	Changes int64 `json:"changes"` // the number of changed rows in the computation's snapshot, since the creation of the database
	// ValidFor is the age from which time alone can change the result, for example by closing a window.
	ValidFor time.Duration `json:"valid_for"`
	// Drifts is set if time changes the result continuously. Such a result is never current, but only a viewer makes it due for that reason.
	Drifts bool `json:"drifts,omitempty"`
	// GrowthRows is the number of further changes that is large beside the result's data. It is 0 if the result's period has ended.
	GrowthRows int64 `json:"growth_rows,omitempty"`

	IsGuarded bool          `json:"is_guarded,omitempty"` // xpd pauses or switches off the experiment on the basis of this result
	RunAge    time.Duration `json:"run_age,omitempty"`    // the time from the first exposure to the computation
	// UnitsToLimit is the number of units that the experiment may still enroll, or 0 without such a limit.
	UnitsToLimit int64 `json:"units_to_limit,omitempty"`
}

// IsUrgent reports whether the result guards a young run. Such a result neither waits for other results nor pauses for requests.
func (f Facts) IsUrgent() bool { return f.IsGuarded && f.RunAge < YoungRun }

// State describes a stored result at present.
type State struct {
	Facts

	MinInterval time.Duration // the lowest age at which live traffic makes the result due, which grows with the cost of the result
	Age         time.Duration // the time since the start of the computation
	NewChanges  int64         // the changed rows since the computation's snapshot

	SinceRequest time.Duration // by a client, a guardrail or an alert
	SinceView    time.Duration // since a client's request; at least Age if no client has received this result

	// LacksImport is set if an import, an exclusion, an erasure or a correction has changed the result's own inputs.
	LacksImport    bool
	SinceImport    time.Duration
	EarlyRefreshes int // the consecutive refreshes that followed such a change
}

// Decision says whether a result needs work.
type Decision struct {
	IsCurrent bool // a new computation would give the same result, so the result's watermark is the present time
	IsDue     bool
	Slack     time.Duration // of a due result: the time until its deadline, which is negative after the deadline
	IsOverdue bool          // a guardrail would act too late if the computation paused for requests
}

// need is a reason for a refresh.
type need struct {
	applies bool
	fromAge time.Duration
	grace   time.Duration
}

// Decide returns whether a result is current or due.
func Decide(s State) (d Decision) {
	hasExpired := s.Age >= s.ValidFor
	hasChanged := s.NewChanges != 0 || s.LacksImport || hasExpired
	if !hasChanged && !s.Drifts {
		return Decision{IsCurrent: true}
	}
	isWatched := hasChanged && s.SinceRequest < watchTime
	isGuarded := s.IsGuarded && isWatched
	guardGrace := monitorGrace
	if s.IsUrgent() {
		guardGrace = 0
	}
	rested := func(age time.Duration) time.Duration { return max(age, s.MinInterval) }
	for _, n := range []need{
		{isGuarded, rested(min(s.RunAge/runShare, maxGuardedAge)), guardGrace},
		{isGuarded && s.hasChanges(s.UnitsToLimit), rested(s.ageAtChanges(s.UnitsToLimit)), guardGrace}, // Each unit is a change.
		{s.SinceView < s.Age, rested(s.Age - s.SinceView), clientGrace},
		{s.LacksImport && s.EarlyRefreshes < maxEarlyRefreshes, s.Age - s.SinceImport + settleTime, clientGrace},
		{isWatched && hasExpired, rested(s.ValidFor), monitorGrace},
		{isWatched && s.hasChanges(s.GrowthRows), max(s.ageAtChanges(s.GrowthRows), growthRest*s.MinInterval), routineGrace},
		{hasChanged, rested(max(maxAge, s.SinceRequest/idleShare)), routineGrace},
	} {
		slack := n.fromAge + n.grace - s.Age
		if n.applies && s.Age >= n.fromAge && (!d.IsDue || slack < d.Slack) {
			d = Decision{IsDue: true, Slack: slack, IsOverdue: isGuarded && s.Age >= overdueAge}
		}
	}
	return d
}

// hasChanges reports whether there are at least count new changes. A count of 0 means no threshold.
func (s State) hasChanges(count int64) bool { return count > 0 && s.NewChanges >= count }

// ageAtChanges estimates the result's age at the arrival of count changes, assuming steady traffic.
func (s State) ageAtChanges(count int64) time.Duration {
	return time.Duration(float64(s.Age) * float64(count) / float64(max(s.NewChanges, count, 1)))
}
