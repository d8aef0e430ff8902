package pgcluster

import (
	"slices"
	"strings"
)

// PlainSwitch returns "on" or "off" for each way in which PostgreSQL takes these, and any other
// value as it is. ALTER ROLE and ALTER DATABASE keep a value as it was typed.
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

// WeakCommits reports whether commits with this synchronous_commit wait for no standby's disk.
func WeakCommits(value string) bool {
	return !slices.Contains([]string{"on", "remote_apply"}, strings.ToLower(PlainSwitch(value)))
}
