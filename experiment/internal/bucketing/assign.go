package bucketing

import "slices"

// Draw buckets a unit. It returns the index in weights of the treatment that the other system gives the unit, or -1 if
// the unit does not take part. A treatment of weight 0 gets no units. The scheme must be valid for weights, which must
// not be negative.
func (s Scheme) Draw(unitID string, weights []int) int {
	var total int64
	for _, w := range weights {
		total += int64(w)
	}
	if total == 0 || s.Traffic != nil && !contains(s.Traffic.Ranges, s.Traffic.position(s.Method, unitID)) {
		return -1
	}
	i := s.pickTreatment(unitID, weights, total)
	if i < 0 || weights[i] == 0 {
		return -1
	}
	return i
}

// position returns the unit's traffic bucket, on the scale of t.Ranges.
func (t Traffic) position(m Method, unitID string) float64 {
	switch m {
	case GrowthBookV1, GrowthBookV2: // Both versions use the same hash for namespaces.
		return float64(fnv1a(unitID, "__", t.Seed)%1000) / 1000
	case Unleash:
		return float64(murmur3(0, t.Seed, ":", unitID) % 100)
	case Optimizely:
		return float64(optimizelyBucket(t.Seed, unitID))
	case Eppo:
		return float64(eppoShard(t.Seed, unitID))
	case PlanOutUniform, PlanOutWeighted:
		return float64(planOutHash(unitID, t.Seed, ".segment") % int64(t.Segments))
	case FlagdV2:
	}
	return -1
}

// pickTreatment returns the treatment index of a unit that takes part, or -1 if the unit falls between ranges.
func (s Scheme) pickTreatment(unitID string, weights []int, total int64) int {
	switch s.Method {
	case GrowthBookV1:
		return s.pickByFraction(float64(fnv1a(unitID, s.Seed)%1000)/1000, weights, total)
	case GrowthBookV2:
		return s.pickByFraction(float64(fnv1aTwice(s.Seed, unitID)%10_000)/10_000, weights, total)
	case Unleash:
		return s.pickByBucket(int64(murmur3(unleashVariantSeed, s.Seed, ":", unitID)%1000), 1000, weights, total)
	case Optimizely:
		return s.pickByBucket(optimizelyBucket(s.Seed, unitID), 10_000, weights, total)
	case Eppo:
		return s.pickByBucket(eppoShard(s.Seed, unitID), 10_000, weights, total)
	case FlagdV2:
		return s.pickByBucket(int64(murmur3(0, s.Seed, unitID)), 1<<32, weights, total)
	case PlanOutUniform:
		return int(planOutHash(unitID, s.Seed) % int64(len(weights)))
	case PlanOutWeighted:
		return pickByCumulativeWeight(float64(planOutHash(unitID, s.Seed))/(1<<60), weights, total)
	}
	return -1
}

// pickByBucket returns the treatment that owns a bucket, out of size buckets. Integer arithmetic keeps the boundaries
// exact.
func (s Scheme) pickByBucket(bucket, size int64, weights []int, total int64) int {
	if s.Ranges != nil {
		return s.pickByRange(float64(bucket))
	}
	var sum int64
	for i, w := range weights {
		sum += int64(w)
		if bucket*total < sum*size {
			return i
		}
	}
	return -1
}

// pickByFraction returns the treatment at position n in [0, 1). It repeats GrowthBook's floating-point operations in
// the same order, because n often equals a boundary and rounding then decides: 0.1 + 0.2 is above 0.3.
func (s Scheme) pickByFraction(n float64, weights []int, total int64) int {
	if s.Ranges != nil {
		return s.pickByRange(n)
	}
	coverage := 1.0
	if s.Coverage != nil {
		coverage = *s.Coverage
	}
	start := 0.0
	for i, w := range weights {
		share := float64(w) / float64(total)
		// The conversion prevents a fused multiply-add, which rounds differently.
		if n >= start && n < start+float64(coverage*share) {
			return i
		}
		start += share
	}
	return -1
}

// pickByCumulativeWeight returns the first treatment whose range ends at or after n, which is in [0, 1].
func pickByCumulativeWeight(n float64, weights []int, total int64) int {
	stop := n * float64(total)
	var sum int64
	for i, w := range weights {
		sum += int64(w)
		if stop <= float64(sum) {
			return i
		}
	}
	return -1
}

func (s Scheme) pickByRange(position float64) int {
	return slices.IndexFunc(s.Ranges, func(ranges []Range) bool { return contains(ranges, position) })
}

func contains(ranges []Range, position float64) bool {
	return slices.ContainsFunc(ranges, func(r Range) bool { return r.From <= position && position < r.To })
}
