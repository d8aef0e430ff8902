package spec

import (
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Kinds of objects that have privileges, as GRANT names them.
const (
	KindDatabase = "database"
	KindSchema   = "schema"
	KindTable    = "table"
	KindSequence = "sequence"
)

// Privileges returns the managed privileges of a kind of object, in alphabetical order.
func Privileges(kind string) []string {
	return strings.Fields(map[string]string{
		KindDatabase: "connect create temporary", KindSchema: "create usage", KindSequence: "select update usage",
		KindTable: "delete insert references select trigger truncate update",
	}[kind])
}

// ExpandPrivileges returns the privileges that names select. Case is ignored, and "all" and "temp" work as in GRANT.
func ExpandPrivileges(kind string, names []string) []string {
	return slices.DeleteFunc(Privileges(kind), func(privilege string) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			name = strings.ToLower(name)
			return name == privilege || name == "all" || name == "temp" && privilege == "temporary"
		})
	})
}

// Sorted yields the entries of m in the order of their names, so that plans are reproducible.
func Sorted[T any](m map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, name := range slices.Sorted(maps.Keys(m)) {
			if !yield(name, m[name]) {
				return
			}
		}
	}
}

// IsReservedRole reports whether a role belongs to xpd or PostgreSQL.
func IsReservedRole(name string) bool {
	return pgcluster.IsOwnRole(name) || name == "xpd_tracking" || strings.HasPrefix(name, "pg_") || strings.EqualFold(name, Public)
}

// IsReservedDatabase reports whether a database belongs to xpd or PostgreSQL.
func IsReservedDatabase(name string) bool {
	return name == "xpd" || name == "template0" || name == "template1"
}

// IsReservedSchema reports whether a schema belongs to PostgreSQL.
func IsReservedSchema(name string) bool {
	return strings.HasPrefix(name, "pg_") || name == "information_schema"
}

// IsAllowedRoleSetting reports whether a role or a database may have the setting as a default of its sessions.
func IsAllowedRoleSetting(name, value string) bool { return explainForbiddenSetting(name, value) == "" }

// explainForbiddenSetting returns why a setting cannot be a default of sessions, or "".
func explainForbiddenSetting(name, value string) string {
	switch {
	case pgcluster.OwnedSetting(name):
		return "xpd manages this setting"
	case pgcluster.RunsCode(name, value):
		return "this setting can run code on the hosts"
	case name == "session_authorization":
		return "this setting changes the user of a session"
	}
	return ""
}

type validator struct {
	objects  Objects
	problems []Problem
}

// Validate returns the errors that are evident without a server.
func (o Objects) Validate() []Problem {
	v := &validator{objects: o}
	for name, role := range Sorted(o.Roles) {
		v.checkRole(name, role)
	}
	for name, db := range Sorted(o.Databases) {
		v.checkDatabase(name, db)
	}
	return v.problems
}

func (v *validator) require(ok bool, at Path, format string, args ...any) {
	if !ok {
		v.problems = append(v.problems, at.Problem(format, args...))
	}
}

// checkName rejects names that PostgreSQL would truncate, and names that look like other names.
func (v *validator) checkName(at Path, name string) {
	visible := name == strings.TrimSpace(name) && !strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) })
	v.require(name != "" && len(name) <= 63 && visible, at, "invalid name %q: use 1 to 63 bytes, without invisible characters or surrounding spaces", name)
}

func (v *validator) checkObject(at Path, state string, limit *int32) {
	v.checkName(at, at[len(at)-1])
	v.require(state == "" || state == "present" || state == Absent, at.Child("state"), "unknown state %q: use present or absent", state)
	v.require(limit == nil || *limit >= -1, at.Child("connection_limit"), "use a number of connections, or -1 for no limit")
}

// checkReference checks the name of a role that must exist.
func (v *validator) checkReference(at Path, role string) {
	v.checkName(at, role)
	v.require(v.objects.Roles[role].State != Absent, at, "the role %s has state: absent, so remove this use of the role", role)
}

func (v *validator) checkRole(name string, role Role) {
	at := Path{"roles", name}
	v.checkObject(at, role.State, role.ConnectionLimit)
	v.require(!IsReservedRole(name), at, "the role %s belongs to xpd or PostgreSQL: choose another name", name)
	if role.State == Absent {
		return
	}
	for _, group := range role.MemberOf {
		v.checkReference(at.Child("member_of"), group)
	}
	v.checkSettings(at, "role", role.Settings)
}

// checkSettings checks the session defaults of a role or a database, as kind selects.
func (v *validator) checkSettings(at Path, kind string, settings Settings) {
	for setting, value := range Sorted(settings) {
		at := at.Child("settings", setting)
		v.require(pgcluster.ValidSettingName(setting), at, "%q is not a valid setting name", setting)
		if value != nil {
			v.require(pgcluster.ValidSettingValue(*value), at, "the value of %s must be a single line of at most 1024 bytes", setting)
			reason := explainForbiddenSetting(setting, *value)
			v.require(reason == "", at, "a %s cannot set %s, because %s: remove the setting", kind, setting, reason)
			v.checkPoolLimit(at, kind, strings.ToLower(setting), *value)
		}
	}
}

// checkPoolLimit checks the limits of the endpoints. PostgreSQL accepts any name and value for these settings.
func (v *validator) checkPoolLimit(at Path, kind, setting, value string) {
	if !strings.HasPrefix(setting, "xpd.pool") && !strings.HasPrefix(setting, "xpd.max") {
		return
	}
	n, err := strconv.Atoi(value)
	v.require(kind == "role" && (setting == "xpd.pool_size" || setting == "xpd.max_clients"), at,
		"%s has no effect on a %s: the endpoints read only the role settings xpd.pool_size and xpd.max_clients", setting, kind)
	v.require(err == nil && n >= 1 && n <= connbudget.MaxRoleLimit, at,
		"%s must be a whole number from 1 to %d, got %q", setting, connbudget.MaxRoleLimit, value)
}

func (v *validator) checkLocale(at Path, db Database) {
	v.require(slices.Contains([]string{"", "libc", "icu", "builtin"}, db.LocaleProvider), at.Child("locale_provider"),
		"unknown locale provider %q: use libc, icu or builtin", db.LocaleProvider)
	v.require(db.Locale != "" || db.LocaleProvider != "icu" && db.LocaleProvider != "builtin", at.Child("locale_provider"),
		"the provider %s needs a locale: add the field locale", db.LocaleProvider)
	for field, value := range Sorted(map[string]string{"encoding": db.Encoding, "locale": db.Locale, "lc_collate": db.LCCollate, "lc_ctype": db.LCCtype}) {
		v.require(!strings.ContainsFunc(value, func(c rune) bool { return c <= ' ' || c > '~' || c == '/' }), at.Child(field),
			"invalid %s %q: use a name of ASCII characters, without spaces or slashes", field, value)
	}
}

func (v *validator) checkDatabase(name string, db Database) {
	at := Path{"databases", name}
	v.checkObject(at, db.State, db.ConnectionLimit)
	v.require(!IsReservedDatabase(name), at, "the database %s belongs to xpd or PostgreSQL: choose another name", name)
	v.require(name != "postgres" || db.State != Absent && db.Owner == "", at, "xpd connects to the database postgres, so the database cannot be dropped or get an owner")
	if db.State == Absent {
		return
	}
	v.require(name != "postgres" || len(db.Settings) == 0, at.Child("settings"), "xpd connects to the database postgres, so the database cannot have settings: move them to a role")
	v.checkSettings(at, "database", db.Settings)
	v.checkLocale(at, db)
	if db.Tracking != nil {
		v.checkTracking(at.Child("tracking"), *db.Tracking)
	}
	v.checkAccess(at, KindDatabase, db.Owner, db.Grants)
	for name, extension := range Sorted(db.Extensions) {
		v.checkObject(at.Child("extensions", name), extension.State, nil)
		if extension.Schema != "" {
			v.checkName(at.Child("extensions", name, "schema"), extension.Schema)
		}
	}
	for name, schema := range Sorted(db.Schemas) {
		at := at.Child("schemas", name)
		v.checkName(at, name)
		v.require(!IsReservedSchema(name), at, "the schema %s belongs to PostgreSQL: choose another name", name)
		v.checkAccess(at, KindSchema, schema.Owner, schema.Grants)
		for table, grants := range Sorted(schema.Tables) {
			v.checkGrants(at.Child("tables", table), KindTable, grants)
		}
		for sequence, grants := range Sorted(schema.Sequences) {
			v.checkGrants(at.Child("sequences", sequence), KindSequence, grants)
		}
	}
}

func (v *validator) checkTracking(at Path, t Tracking) {
	v.checkObject(at, t.State, nil)
	if t.State == Absent {
		return
	}
	v.require(t.Roles != nil, at, "name the roles that may call xpd.track, as in tracking: {roles: [shop]}")
	for _, role := range t.Roles {
		v.checkReference(at.Child("roles"), role)
		v.require(!IsReservedRole(role), at.Child("roles"), "the role %s belongs to xpd or PostgreSQL: name the application's roles", role)
	}
}

func (v *validator) checkAccess(at Path, kind, owner string, grants Grants) {
	if owner != "" {
		v.checkReference(at.Child("owner"), owner)
	}
	v.checkGrants(at.Child("grants"), kind, grants)
}

func (v *validator) checkGrants(at Path, kind string, grants Grants) {
	for role, privileges := range Sorted(grants) {
		at := at.Child(role)
		v.require(role == Public || !strings.EqualFold(role, Public), at, "write public in lower case")
		if len(privileges) > 0 {
			v.checkReference(at, role)
		}
		for _, p := range privileges {
			v.require(len(ExpandPrivileges(kind, []string{p})) > 0, at, "unknown %s privilege %q: use %s or all", kind, p, strings.Join(Privileges(kind), ", "))
		}
	}
}
