package pgcluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var settingName = regexp.MustCompile(`^[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)?$`)

// ValidSettingName reports whether name has the syntax of a lower-case PostgreSQL setting name. It does not check that
// the setting exists.
func ValidSettingName(name string) bool { return len(name) <= 63 && settingName.MatchString(name) }

// OwnedSetting reports whether only the agent may set name, because xpd's guarantees depend on the setting.
func OwnedSetting(name string) bool { return SettingNamed(name).Owner == OwnedByAgent }

// OwnedSettings returns the sorted names of the settings that only the agent may set.
func OwnedSettings() []string {
	return settingNames(func(s Setting) bool { return s.Owner == OwnedByAgent })
}

// Timers returns the sorted names of the duration settings that operators may change within limits. The valid timeouts in
// failover.Policy depend on these settings.
func Timers() []string { return settingNames(Setting.isTimer) }

func (s Setting) isTimer() bool { return s.Max > 0 }

// Unbearable is the former name of [OutOfBounds]. It returns the reason why a value is not allowed, or "".
func Unbearable(name, value string) string { return OutOfBounds(name, value) }

// OutOfBounds returns the reason why a value would break xpd's guarantees, or "" if the value is acceptable. It does
// not check whether PostgreSQL accepts the value.
func OutOfBounds(name, value string) string {
	s := SettingNamed(name)
	if s.Bounded && strings.HasPrefix(strings.TrimSpace(value), "-") {
		return "must not be negative (unlimited): " + s.Why
	}
	if s.Not != "" && strings.EqualFold(value, s.Not) {
		return "this value is not allowed: " + s.Why
	}
	if !s.isTimer() {
		return ""
	}
	d, ok := parseDuration(value, s.Unit)
	if !ok || d < s.Min || d > s.Max {
		return fmt.Sprintf("must be from %s to %s, such as %dms: %s", s.Min, s.Max, s.Max.Milliseconds(), s.Why)
	}
	return ""
}

// parseDuration parses a duration in PostgreSQL's syntax. The unit applies to a number without a suffix. The result
// is false if value is malformed or negative.
func parseDuration(value string, unit time.Duration) (time.Duration, bool) {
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
	// Capping n limits overflow. A value this large is out of bounds anyway.
	return time.Duration(min(n, 1e6) * float64(unit)), err == nil && n >= 0
}

// ValidSettingValue reports whether a configuration file can hold value.
func ValidSettingValue(value string) bool {
	return len(value) <= 1024 && !strings.ContainsAny(value, "\r\n\x00")
}

// RunningSetting is a setting with which a node's PostgreSQL runs.
//
//openapi:inline
type RunningSetting struct {
	Name    string `json:"name" jsonschema:"required"`
	Value   string `json:"value" jsonschema:"required"` // The value as SHOW prints it, with its unit.
	Written string `json:"written,omitempty"`           // The last value in the configuration files, as it is written there.
	File    string `json:"file,omitempty"`              // The file that has this value. It is empty if the value has another source.
	Pending bool   `json:"pending_restart,omitempty"`
}
