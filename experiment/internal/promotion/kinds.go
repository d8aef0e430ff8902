package promotion

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/threeway"
)

// Fields returns the rules for a definition that merges field by field, such as a domain, a segment or a shared metric.
func Fields[T any]() Kind[T] {
	return Kind[T]{ignored: []string{"version", "created_at", "updated_at", "listed"}}
}

// reviewRestoration is the usual list.review. Without a record, a file must neither remove a part, nor restore the value that the part had
// before its last change in the cluster, which may have been a rollback.
func reviewRestoration(d threeway.Difference, past []string, hasRecord bool) threeway.Verdict {
	if previous, ok := findPrevious(past); !hasRecord && (d.Theirs == "" || ok && previous == d.Theirs) {
		return threeway.Conflict
	}
	return d.Verdict
}

// findPrevious returns the value that a part had before its last change, and false if the part has never changed.
func findPrevious(past []string) (string, bool) {
	for _, value := range slices.Backward(past) {
		if value != past[len(past)-1] {
			return value, true
		}
	}
	return "", false
}

// Experiments returns the rules for experiments. Without a record, a file must not undo a withdrawal.
func Experiments() Kind[wire.DeclaredExperiment] {
	isWithdrawn := func(value string) bool { return decode[experiment.Treatment](value).Emptied }
	return Kind[wire.DeclaredExperiment]{review: reviewWeights, lists: []list{{
		field: "treatments", noun: "treatment", identify: identifyByKey,
		review: func(d threeway.Difference, past []string, hasRecord bool) threeway.Verdict {
			if !hasRecord && isWithdrawn(d.Ours) && !isWithdrawn(d.Theirs) {
				return threeway.Conflict
			}
			return reviewRestoration(d, past, hasRecord)
		},
		describe: func(value string) string {
			if isWithdrawn(value) {
				return "withdrawn"
			}
			return value
		},
	}, {field: "metrics", noun: "metric", identify: identifyByKey, review: reviewRestoration}}}
}
