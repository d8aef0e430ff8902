package pgcluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Version is a major version of PostgreSQL with all that xpd does otherwise for it. Code asks
// for these fields, and never for the number. Settings that came or went say so in their own table.
type Version struct {
	Major   int
	Untried bool   // xpd's tests have not run with it
	Debian  string // the release that has it, if any

	SlotFile         uint32   // the format of a replication slot's file
	DecodesOnStandby bool     // so a standby's logical slots may be somebody's own
	SyncsSlots       bool     // it keeps failover slots on standbys by itself
	RuleIncludes     bool     // pg_hba.conf and pg_ident.conf may include files
	Checkpointer     bool     // pg_stat_checkpointer and pg_stat_io have what pg_stat_bgwriter had
	Checksums        bool     // initdb turns them on unless it is told not to
	KeepsStatistics  bool     // its pg_upgrade carries those of the planner over
	WALGone          []string // what a standby logs when its upstream lacks the WAL that it needs
}

// Versions returns all that xpd knows, the oldest first. Each has what the one before has.
func Versions() []Version {
	v15 := Version{Major: 15, Debian: "12", SlotFile: 2, WALGone: []string{"has already been removed"}}

	v16 := v15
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

// ParseVersion reads a version as PostgreSQL tells it: 17, 17.6 (Debian 17.6-1), 19beta1. One that
// is newer than all that are known is taken to be like the newest, and untried.
func ParseVersion(text string) (Version, error) {
	text = strings.TrimSpace(text)
	major, err := strconv.Atoi(strings.TrimSuffix(text, strings.TrimLeft(text, "0123456789")))
	if err != nil {
		return Version{}, fmt.Errorf("%q is no version of PostgreSQL", text)
	}
	for _, v := range slices.Backward(Versions()) {
		if v.Major == major {
			return v, nil
		}
		if v.Major < major {
			v.Major, v.Debian, v.Untried = major, "", true
			return v, nil
		}
	}
	return Version{}, fmt.Errorf("PostgreSQL %d is too old: xpd runs %s", major, TriedVersions())
}

// TriedVersions names them for people.
func TriedVersions() string {
	var names []string
	for _, v := range Versions() {
		if !v.Untried {
			names = append(names, strconv.Itoa(v.Major))
		}
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// Has reports whether v has a setting. The zero Version has those of the oldest.
func (v Version) Has(s Setting) bool {
	return s.Since <= v.Major && (s.Until == 0 || v.Major < s.Until)
}

// SessionSettings returns what sessions are opened with beyond the function of that name: the
// settings that not every version has. An older one would refuse the session for them.
func (v Version) SessionSettings(superuser bool) map[string]string {
	all := map[string]string{}
	for _, s := range settings {
		value := s.Session
		if superuser && s.Admin != nil {
			value = s.Admin
		}
		if s.Since != 0 && v.Has(s) && value != nil {
			all[s.Name] = *value
		}
	}
	return all
}

// SessionSQL sets them in a session that has learnt its server's version only from the server. It
// is empty if there are none.
func SessionSQL(serverVersion string) string {
	v, _ := ParseVersion(serverVersion) // of which nothing is known has none
	var statements []string
	for name, value := range v.SessionSettings(false) {
		statements = append(statements, "SET "+name+" = '"+value+"'")
	}
	slices.Sort(statements)
	return strings.Join(statements, "; ")
}
