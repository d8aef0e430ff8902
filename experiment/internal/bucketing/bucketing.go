// Package bucketing reproduces the bucketing of other A/B testing systems, so that a running experiment can move to xpd
// and every unit keeps its treatment.
package bucketing

import (
	"fmt"
	"math"
	"strconv"
)

// Limits of a scheme.
const (
	maxSeed   = 256    // bytes
	maxRanges = 10_000 // ranges in one list
)

// Method identifies the bucketing algorithm of another system.
type Method string

// Bucketing methods.
const (
	GrowthBookV1    Method = "growthbook_v1"    // hashVersion 1 or none
	GrowthBookV2    Method = "growthbook_v2"    // hashVersion 2
	Unleash         Method = "unleash"          // flexibleRollout and variants
	Optimizely      Method = "optimizely"       // Feature Experimentation, formerly Full Stack
	Eppo            Method = "eppo"             // allocations with splits
	FlagdV2         Method = "flagd_v2"         // fractional since core 0.15, where weights are whole numbers
	PlanOutUniform  Method = "planout_uniform"  // UniformChoice, RandomInteger
	PlanOutWeighted Method = "planout_weighted" // WeightedChoice; BernoulliTrial, with the treatment for 1 first
)

// Methods returns all supported methods.
func Methods() []Method {
	return []Method{
		GrowthBookV1, GrowthBookV2, Unleash, Optimizely, Eppo, FlagdV2, PlanOutUniform, PlanOutWeighted,
	}
}

// Scheme reproduces the bucketing of another system. docs/sdks/migrating.md lists the settings for each system.
//
// Treatments must be in the same order as in the other system. The unit's ID must be the value that the system hashes:
// GrowthBook's hashAttribute, Unleash's stickiness, Optimizely's bucketing ID, Eppo's subject key, flagd's targeting
// key, or PlanOut's unit (several units are joined by dots).
//
// Weights are proportions, so 1 and 1 equal 50 and 50, or 0.5 and 0.5. If the other system has rounded equal shares,
// copy its weights, such as 334, 333 and 333. If GrowthBook's weights do not add up to 1, such as 0.33 three times, set
// Ranges. Otherwise units near a boundary change treatment.
//
// The following are not supported:
//   - non-ASCII IDs and seeds, on which the SDKs of one system disagree (xpd
//     hashes their UTF-8 bytes);
//   - everything that precedes bucketing: targeting, forced variations, overrides,
//     sticky buckets, and GrowthBook's filters and holdouts;
//   - Unleash variants from before their weights added up to 1,000, Eppo flags with
//     other than 10,000 shards, and flagd's older fractional operator.
//
//openapi:name Bucketing
//openapi:closed
type Scheme struct {
	Method Method `json:"method"`

	// The salt of the hash that selects a treatment.
	//
	//   - GrowthBook: seed of the experiment or, if it has none, its key
	//   - Unleash: groupId of the strategy that has the variants; for variants of the
	//     flag itself, the name of the flag
	//   - Optimizely: id of the experiment or rule, a number, not its key
	//   - Eppo: salt of the shards that differ between splits, "split-…"
	//   - flagd: key of the flag or, if fractional begins with a "cat" operator, its text
	//   - PlanOut: salt of the experiment, a dot, name of the parameter; the salt is the
	//     experiment's name unless set, and namespace.experiment within a namespace
	Seed string `json:"seed"`

	// GrowthBook's coverage: the fraction of units that take part. The default is 1.
	Coverage *float64 `json:"coverage,omitempty" jsonschema:"minimum=0,maximum=1"`

	// The traffic ranges of each treatment, if they do not follow from the weights and the coverage.
	//
	//   - GrowthBook: ranges, from 0 to 1
	//   - Optimizely: trafficAllocation, each from the endOfRange before it to its own
	//   - Eppo: ranges of the shards that Seed salts
	Ranges [][]Range `json:"ranges,omitempty"`

	// A separate hash that selects the units that take part.
	Traffic *Traffic `json:"traffic,omitempty"`
}

// Traffic is a separate hash that decides which units take part.
//
//openapi:inline
//openapi:closed
type Traffic struct {
	// The salt of this hash.
	//
	//   - GrowthBook: id of the namespace
	//   - Unleash: groupId of the strategy
	//   - Optimizely: id of the exclusion group
	//   - Eppo: salt of the shards that all splits share, "traffic-…"
	//   - PlanOut: name of the namespace
	Seed string `json:"seed"`

	// PlanOut's num_segments.
	Segments int `json:"segments,omitempty"`

	// The traffic ranges that take part.
	//
	//   - GrowthBook: range of the namespace, from 0 to 1
	//   - Unleash: from 0 to the rollout in percent
	//   - Optimizely: the experiment's part of the group's trafficAllocation
	//   - Eppo: ranges of these shards
	//   - PlanOut: the segments that segment_allocations gives the experiment
	Ranges []Range `json:"ranges"`
}

// Range is the half-open range [From, To), in the numbers of the other system.
//
//openapi:inline
//openapi:closed
type Range struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
}

// Validate checks the scheme for treatments with the given weights. It returns the JSON path of the first invalid field
// and the reason, or two empty strings.
func (s Scheme) Validate(weights []int) (field, reason string) {
	split, traffic, ok := s.rangeLimits()
	switch {
	case !ok:
		return "method", fmt.Sprintf("unknown bucketing method %q", s.Method)
	case s.Method == PlanOutUniform && !hasEqualWeights(weights):
		return "method", "gives all treatments the same share, so their weights must be equal or 0"
	case s.Seed == "" || len(s.Seed) > maxSeed:
		return "seed", fmt.Sprintf("must be 1 to %d bytes long", maxSeed)
	case s.Coverage != nil && s.Method != GrowthBookV1 && s.Method != GrowthBookV2:
		return "coverage", "applies only to GrowthBook: use traffic or ranges instead"
	case s.Coverage != nil && !(*s.Coverage >= 0 && *s.Coverage <= 1):
		return "coverage", "must be between 0 and 1"
	}
	if field, reason := s.validateRanges(split, len(weights)); reason != "" {
		return field, reason
	}
	if s.Traffic == nil {
		return "", ""
	}
	return s.Traffic.validate(s.Method, traffic)
}

// rangeLimits returns the upper limits of the treatment ranges and of the traffic ranges. A limit is 0 if the system
// has no such ranges. ok is false for an unknown method.
func (s Scheme) rangeLimits() (split, traffic float64, ok bool) {
	switch s.Method {
	case GrowthBookV1, GrowthBookV2:
		return 1, 1, true
	case Unleash:
		return 0, 100, true
	case Optimizely, Eppo:
		return 10_000, 10_000, true
	case FlagdV2:
		return 0, 0, true
	case PlanOutUniform, PlanOutWeighted:
		if s.Traffic == nil {
			return 0, 0, true
		}
		return 0, float64(s.Traffic.Segments), true
	}
	return 0, 0, false
}

// validateRanges checks that s.Ranges has one valid list for each of the given number of treatments. end is the upper limit
// of a range, or 0 if the method has no treatment ranges.
func (s Scheme) validateRanges(end float64, treatments int) (field, reason string) {
	switch {
	case s.Ranges == nil:
		return "", ""
	case end == 0:
		return "ranges", fmt.Sprintf("are not supported by the method %s: use the treatments' weights instead", s.Method)
	case len(s.Ranges) != treatments:
		return "ranges", fmt.Sprintf("must have one list for each of the %d treatments, but has %d", treatments, len(s.Ranges))
	}
	for i, ranges := range s.Ranges {
		if field, reason := validateRanges("ranges["+strconv.Itoa(i)+"]", ranges, end); reason != "" {
			return field, reason
		}
	}
	return "", ""
}

// validate checks t for the method m. end is the upper limit of a traffic range.
func (t Traffic) validate(m Method, end float64) (field, reason string) {
	planOut := m == PlanOutUniform || m == PlanOutWeighted
	switch {
	case m == FlagdV2:
		return "traffic", "is not supported by flagd, which has no separate traffic hash"
	case t.Seed == "" || len(t.Seed) > maxSeed:
		return "traffic.seed", fmt.Sprintf("must be 1 to %d bytes long", maxSeed)
	case planOut && t.Segments < 1:
		return "traffic.segments", "must be above 0"
	case !planOut && t.Segments != 0:
		return "traffic.segments", "applies only to PlanOut"
	case len(t.Ranges) == 0:
		return "traffic.ranges", "must not be empty, because no unit would be enrolled"
	}
	return validateRanges("traffic.ranges", t.Ranges, end)
}

// validateRanges checks that the ranges at the JSON path lie between 0 and end. It allows fractional bounds only if end is 1.
// With any other limit, the system numbers its buckets, so a fractional bound is a mistake.
func validateRanges(path string, ranges []Range, end float64) (field, reason string) {
	if len(ranges) > maxRanges {
		return path, fmt.Sprintf("must have at most %d ranges, but has %d", maxRanges, len(ranges))
	}
	for i, r := range ranges {
		field := path + "[" + strconv.Itoa(i) + "]"
		if !(r.From >= 0 && r.From < r.To && r.To <= end) {
			return field, fmt.Sprintf("must satisfy 0 <= from < to <= %v, but is from %v to %v", end, r.From, r.To)
		}
		if end != 1 && (r.From != math.Trunc(r.From) || r.To != math.Trunc(r.To)) {
			return field, fmt.Sprintf("must have whole numbers as bounds, but is from %v to %v", r.From, r.To)
		}
	}
	return "", ""
}

// hasEqualWeights reports whether all nonzero weights are equal.
func hasEqualWeights(weights []int) bool {
	nonzero := 0
	for _, w := range weights {
		if w != 0 && nonzero != 0 && w != nonzero {
			return false
		}
		nonzero = max(nonzero, w)
	}
	return true
}
