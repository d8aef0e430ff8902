package pgcluster

import (
	"slices"
	"strings"
	"time"
)

// Setting describes how xpd manages one PostgreSQL setting. A setting that is not in xpd's table is left to operators,
// and has PostgreSQL's own default.
type Setting struct {
	Name    string
	Owner   Owner
	Default string // xpd's default, or the fixed value if the agent owns the setting; empty if there is none or it varies by node

	// Since is the first major version with the setting, and Until is the first version without it. Zero means no
	// limit.
	Since, Until int

	// The following fields restrict the values that operators may choose.
	OneOf    []string      // the allowed values; empty allows any
	Not      string        // a forbidden value
	Least    int           // the minimum of a numeric setting
	Min, Max time.Duration // the range of a duration setting; Max is 0 for other settings
	Unit     time.Duration // the unit of a duration that is written without a unit
	Bounded  bool          // forbids negative values, which PostgreSQL treats as unlimited
	Why      string        // the reason for Not, Min, Max and Bounded
	Guarded  bool          // the agent reverts ALTER SYSTEM; operators must use cluster settings or xpd's options

	// AdoptIf reports whether to keep an existing server's value when xpd takes that server over. Nil keeps every value.
	AdoptIf func(value string) bool

	// StandbyNeeds is set if a standby's value must be at least the primary's value. It holds the label under which
	// pg_controldata prints that value. BuiltIn is PostgreSQL's own default.
	StandbyNeeds, BuiltIn string

	// Session is the value that xpd's own sessions pin, or nil if they inherit the value. A setting is pinned if the
	// driver or a statement depends on it, or if it could terminate a session or prevent a login.
	Session  *string
	Admin    *string // overrides Session for superuser sessions
	Receiver *string // the value for a standby's replication connection
}

// Owner identifies who may change a setting.
type Owner int

// Owners of settings.
const (
	OwnedByPeople       Owner = iota // operators may change the setting
	OwnedByAgent                     // only xpd's agent may change the setting
	OwnedByAgentWithTLS              // owned by operators if the agent has no certificates
)

// Settings returns all settings that xpd manages, sorted by name.
func Settings() []Setting { return slices.Clone(settings) }

// SettingNamed returns the table entry for name. For an unknown setting, only Name is set.
func SettingNamed(name string) Setting {
	i, known := slices.BinarySearchFunc(settings, name, func(s Setting, name string) int { return strings.Compare(s.Name, name) })
	if !known {
		return Setting{Name: name}
	}
	return settings[i]
}

// settingNames returns the sorted names of the settings for which match is true.
func settingNames(match func(Setting) bool) []string {
	var names []string
	for _, s := range settings {
		if match(s) {
			names = append(names, s.Name)
		}
	}
	return names
}
