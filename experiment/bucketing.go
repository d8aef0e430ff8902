package experiment

import "github.com/xpd-platform/xpd/experiment/internal/bucketing"

// Bucketing is the hashing scheme of the system from which an experiment was migrated. xpd uses this scheme instead of its own
// salted hash to assign new units, so that no user changes treatment. The database stores the scheme in its JSON form.
type Bucketing = bucketing.Scheme

func (d Definition) validateBucketing() error {
	if d.Bucketing == nil {
		return nil
	}
	if field, reason := d.Bucketing.Validate(weights(d.Treatments)); reason != "" {
		return invalid("bucketing."+field, "%s", reason)
	}
	return nil
}

func weights(ts []Treatment) []int {
	out := make([]int, len(ts))
	for i, t := range ts {
		out[i] = t.Weight
	}
	return out
}
