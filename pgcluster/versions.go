package pgcluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Version describes a major version of PostgreSQL and the differences that matter to xpd. Code should test these fields
// and never the version number. Settings that were added or removed are marked in the settings table instead.
type Version struct {
	Major   int
	Untried bool   // xpd has not been tested with this version
	Unknown bool   // this version is newer than all versions that xpd knows, so the features below are assumed
	Debian  string // the Debian release that ships this version, if any

	SlotFile         uint32   // the format version of a replication slot's state file
	DecodesOnStandby bool     // supports logical decoding on a standby, whose logical slots may therefore belong to a client
	SyncsSlots       bool     // synchronizes failover slots to standbys natively
	RuleIncludes     bool     // pg_hba.conf and pg_ident.conf may include files
	Checkpointer     bool     // pg_stat_checkpointer and pg_stat_io replace columns of pg_stat_bgwriter
	Checksums        bool     // initdb enables data checksums by default
	KeepsStatistics  bool     // pg_upgrade preserves planner statistics
	WALGone          []string // log messages of a standby whose upstream no longer has the required WAL
}

// Versions returns all versions that xpd knows, oldest first. Each version inherits the features of its predecessor.
func Versions() []Version {
	v15 := Version{Major: 15, Debian: "12", SlotFile: 2, WALGone: []string{"has already been removed"}}

	v16 := v15 // No Debian release has this version, so its features were only checked against the source code of 16.2.
	v16.Major, v16.Debian, v16.Untried = 16, "", true
	v16.SlotFile, v16.DecodesOnStandby, v16.RuleIncludes = 3, true, true

	v17 := v16
	v17.Major, v17.Debian, v17.Untried = 17, "13", false
	v17.SlotFile, v17.SyncsSlots, v17.Checkpointer = 5, true, true

	v18 := v17
	v18.Major, v18.Debian = 18, "14"
	v18.Checksums, v18.KeepsStatistics = true, true
	v18.WALGone = append(slices.Clone(v17.WALGone), `invalidated due to "wal_removed"`)

	return []Version{v15, v16, v17, v18}
}

// ParseVersion parses a version as PostgreSQL prints it, such as 17, 17.6 (Debian 17.6-1) or 19beta1. A version that is
// newer than all known versions gets the features of the newest one and is marked Untried and Unknown.
func ParseVersion(text string) (Version, error) {
	text = strings.TrimSpace(text)
	major, err := strconv.Atoi(strings.TrimSuffix(text, strings.TrimLeft(text, "0123456789")))
	if err != nil {
		return Version{}, fmt.Errorf("%q is not a valid PostgreSQL version", text)
	}
	for _, v := range slices.Backward(Versions()) {
		if v.Major == major {
			return v, nil
		}
		if v.Major < major {
			v.Major, v.Debian, v.Untried, v.Unknown = major, "", true, true
			return v, nil
		}
	}
	return Version{}, fmt.Errorf("PostgreSQL %d is too old: xpd supports %s", major, TriedVersions())
}

// TriedVersions lists the tested major versions, for use in messages.
func TriedVersions() string {
	var names []string
	for _, v := range Versions() {
		if !v.Untried {
			names = append(names, strconv.Itoa(v.Major))
		}
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// Has reports whether setting s exists in v. The zero Version has the settings of the oldest version.
func (v Version) Has(s Setting) bool {
	return s.Since <= v.Major && (s.Until == 0 || v.Major < s.Until)
}

// SessionSettings returns the version-specific session settings, which supplement the package-level SessionSettings. An
// older server would reject a connection that sends them. If superuser is true, the settings for superuser sessions apply too.
func (v Version) SessionSettings(superuser bool) map[string]string {
	values := map[string]string{}
	for _, s := range settings {
		value := s.Session
		if superuser && s.Admin != nil {
			value = s.Admin
		}
		if s.Since != 0 && v.Has(s) && value != nil {
			values[s.Name] = *value
		}
	}
	return values
}

// SessionSQL returns SET statements for the version-specific session settings, or "" if there are none. It is for
// sessions that learn the server's version only after connecting.
func SessionSQL(serverVersion string) string {
	v, _ := ParseVersion(serverVersion) // an unknown version has no such settings
	var statements []string
	for name, value := range v.SessionSettings(false) {
		statements = append(statements, "SET "+name+" = '"+value+"'")
	}
	slices.Sort(statements)
	return strings.Join(statements, "; ")
}
