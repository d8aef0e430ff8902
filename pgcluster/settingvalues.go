package pgcluster

import (
	"slices"
	"strings"
)

// PlainSwitch normalizes every spelling of a PostgreSQL boolean to "on" or "off", and returns other values unchanged.
// It is needed because ALTER ROLE and ALTER DATABASE store a value as it was typed.
func PlainSwitch(value string) string {
	v := strings.ToLower(value)
	begins := func(word string) bool { return v != "" && strings.HasPrefix(word, v) }
	switch {
	case v == "1" || v == "on" || begins("true") || begins("yes"):
		return "on"
	case v == "0" || v == "of" || v == "off" || begins("false") || begins("no"):
		return "off"
	}
	return value
}

// WeakCommits reports whether this value of synchronous_commit lets a commit return before a standby has flushed it.
func WeakCommits(value string) bool {
	return !slices.Contains([]string{"on", "remote_apply"}, strings.ToLower(PlainSwitch(value)))
}
