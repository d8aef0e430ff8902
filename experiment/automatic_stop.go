package experiment

import (
	"slices"
	"strings"
)

// AutomaticAuthor is the author of the versions that xpd creates itself, for example after a guardrail violation.
const AutomaticAuthor = "xpd"

// DescribeGuardrailStop returns a warning for the user who approves that an experiment continues, if a guardrail has switched the
// experiment off or paused it. Otherwise it returns "". versions holds all versions, oldest first, and must not be empty.
func DescribeGuardrailStop(versions []Version) string {
	if reason := findGuardrailReason(versions, func(v Version) bool { return v.SwitchedOff }); reason != "" {
		return "a guardrail switched the experiment off, because " + reason +
			": after a switch-on, this guardrail will not act on this treatment again in this run"
	}
	if reason := findGuardrailReason(versions, func(v Version) bool { return v.State == StatePaused }); reason != "" {
		return "a guardrail paused the experiment, because " + reason +
			": after the experiment resumes, this guardrail will not act on this treatment again in this run"
	}
	return ""
}

// findGuardrailReason returns the reason of the version with which the current stop began, if a guardrail created that version.
func findGuardrailReason(versions []Version, isStopped func(Version) bool) (reason string) {
	current := versions[len(versions)-1]
	for _, v := range slices.Backward(versions) {
		if !isStopped(v) || !current.State.Live() || runNo(&v.Experiment) != runNo(&current.Experiment) {
			break
		}
		// The other automatic pauses, for a sample ratio mismatch and for max_units, can occur again.
		if reason = ""; v.Author == AutomaticAuthor && strings.Contains(v.Reason, " is worse in ") {
			reason = v.Reason
		}
	}
	return reason
}
