package objects

import (
	"fmt"
	"math"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// planLimit changes the connection limit of a role or a database, as kind selects.
func planLimit(kind, name string, have int32, want *int32) []step {
	if want == nil || *want == have {
		return nil
	}
	return []step{{
		spec.Path{kind + "s", name, "connection_limit"},
		spec.Alter, kind + " " + name,
		describeTransition("connection_limit", formatLimit(have), formatLimit(*want)), fmt.Sprintf("ALTER %s %s CONNECTION LIMIT %d", kind, quoteName(name), *want),
	}}
}

func formatLimit(limit int32) string {
	if limit < 0 {
		return "none"
	}
	return fmt.Sprint(limit)
}

// maxConnectionsOf returns the number of connections that a limit allows.
func maxConnectionsOf(limit int32) int64 {
	if limit < 0 {
		return math.MaxInt32
	}
	return int64(limit)
}

// warnAboutLimits adds a warning if neither the roles' nor the databases' limits leave enough connections for xpd.
func (s *session) warnAboutLimits() {
	var total int64
	var limits []string
	for name, r := range spec.Sorted(s.roles) {
		if r.Login && !r.Superuser && !spec.IsReservedRole(name) && s.Objects.Roles[name].State != spec.Absent {
			total += maxConnectionsOf(r.Limit)
			limits = append(limits, name+": "+formatLimit(r.Limit))
		}
	}
	if available := s.Budget.ForApplications(); min(total, s.sumDatabaseLimits()) > int64(available) {
		s.warn(spec.Path{"roles"}, "applications can use up the connections that xpd needs: %s; "+
			"make the connection_limit of all login roles (%s) add up to at most %d, or raise max_connections", s.Budget, words.ShortList(limits), available)
	}
}

// sumDatabaseLimits returns the number of connections that the applications' databases allow after the changes.
func (r *reconciler) sumDatabaseLimits() (total int64) {
	limits := map[string]int32{}
	for name, db := range r.databases {
		limits[name] = db.Limit
	}
	for name, want := range r.Objects.Databases {
		switch _, exists := limits[name]; {
		case want.State == spec.Absent:
			delete(limits, name)
		case want.ConnectionLimit != nil:
			limits[name] = *want.ConnectionLimit
		case !exists:
			limits[name] = -1
		}
	}
	for name, limit := range limits {
		if !spec.IsReservedDatabase(name) && name != "postgres" {
			total += maxConnectionsOf(limit)
		}
	}
	return total
}
