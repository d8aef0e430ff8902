package pgcluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var settingName = regexp.MustCompile(`^[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)?$`)

// ValidSettingName reports whether name can be that of a PostgreSQL setting, written
// as PostgreSQL shows it. Whether there is such a setting only PostgreSQL knows.
func ValidSettingName(name string) bool { return len(name) <= 63 && settingName.MatchString(name) }

// OwnedSetting reports whether nobody but a node's agent may set name, because the
// promises rest on it.
func OwnedSetting(name string) bool { return SettingNamed(name).Owner == OwnedByAgent }

// OwnedSettings returns the names of all of them, sorted.
func OwnedSettings() []string {
	return settingNames(func(s Setting) bool { return s.Owner == OwnedByAgent })
}

// Timers returns the names of the settings in which people may choose a time within bounds,
// sorted. The bounds of failover.Policy rest on them.
func Timers() []string { return settingNames(Setting.timer) }

func (s Setting) timer() bool { return s.Max > 0 }

// Unbearable is the former name of [OutOfBounds].
func Unbearable(name, value string) string { return OutOfBounds(name, value) }

// OutOfBounds says why the promises cannot be kept with a setting, or "". What PostgreSQL
// itself makes of the value is not looked at.
func OutOfBounds(name, value string) string {
	s := SettingNamed(name)
	if s.Bounded && strings.HasPrefix(strings.TrimSpace(value), "-") {
		return "want a bound: " + s.Why
	}
	if s.Not != "" && strings.EqualFold(value, s.Not) {
		return "want another value: " + s.Why
	}
	if !s.timer() {
		return ""
	}
	d, ok := duration(value, s.Unit)
	if !ok || d < s.Min || d > s.Max {
		return fmt.Sprintf("want %s to %s, such as %dms: %s", s.Min, s.Max, s.Max.Milliseconds(), s.Why)
	}
	return ""
}

// duration reads a time as PostgreSQL writes it.
func duration(value string, unit time.Duration) (time.Duration, bool) {
	value = strings.TrimSpace(value)
	number := strings.TrimRight(value, "adhimnsu")
	switch value[len(number):] {
	case "":
	case "us":
		unit = time.Microsecond
	case "ms":
		unit = time.Millisecond
	case "s":
		unit = time.Second
	case "min":
		unit = time.Minute
	case "h":
		unit = time.Hour
	case "d":
		unit = 24 * time.Hour
	default:
		return 0, false
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	// What is too large for a Duration is too large anyway.
	return time.Duration(min(n, 1e6) * float64(unit)), err == nil && n >= 0
}

// ValidSettingValue reports whether a configuration file can hold value.
func ValidSettingValue(value string) bool {
	return len(value) <= 1024 && !strings.ContainsAny(value, "\r\n\x00")
}

// RunningSetting is a setting with which a node's PostgreSQL runs.
type RunningSetting struct {
	Name    string `json:"name"`
	Value   string `json:"value"`             // as SHOW tells it, with a unit
	Written string `json:"written,omitempty"` // what the configuration files say last, as they say it
	File    string `json:"file,omitempty"`    // the one that says so; without one PostgreSQL was told otherwise
	Pending bool   `json:"pending_restart,omitempty"`
}
