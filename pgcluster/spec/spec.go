// Package spec declares the desired state of a cluster for pgctl apply, and validates that state without any I/O.
//
// A nil or omitted value means that the property is not managed and keeps its current value.
package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Objects holds roles and databases by name.
//
//openapi:name DeclaredObjects
type Objects struct {
	Roles     map[string]Role     `json:"roles,omitempty"`
	Databases map[string]Database `json:"databases,omitempty"`
}

// Absent is the state of an object that must not exist. The other state is "present", which is the default.
const Absent = "absent"

// Public is the grantee that stands for all roles.
const Public = "public"

// Wildcard is the name that stands for all current and future tables or sequences of a schema.
const Wildcard = "*"

// Settings maps PostgreSQL settings to their values. The value null resets a setting.
type Settings = map[string]*string

// Grants maps each role to all of its privileges on an object. Other roles keep their privileges.
type Grants = map[string][]string

// Role is a PostgreSQL role.
//
//openapi:name DeclaredRole
type Role struct {
	State string `json:"state,omitempty"` // Either present or absent.
	Login *bool  `json:"login,omitempty"` // By default, a new role can log in if the role has a password.
	// The name of the password in the credentials file of the primary's host.
	PasswordCredential string `json:"password_credential,omitempty"`
	CreateDB           *bool  `json:"createdb,omitempty"`
	Inherit            *bool  `json:"inherit,omitempty"`
	ConnectionLimit    *int32 `json:"connection_limit,omitempty"` // The value -1 means no limit.
	// The time at which the password expires, or infinity. A time without a zone is UTC.
	ValidUntil string   `json:"valid_until,omitempty"`
	MemberOf   []string `json:"member_of,omitzero"` // All groups of the role.
	Settings   Settings `json:"settings,omitempty"` // The defaults of the role's sessions. The value null resets a default.
}

// Database is a PostgreSQL database.
//
//openapi:name DeclaredDatabase
type Database struct {
	State           string               `json:"state,omitempty"` // Either present or absent.
	Owner           string               `json:"owner,omitempty"`
	Encoding        string               `json:"encoding,omitempty"`        // The encoding and the locale cannot change after the database is created.
	LocaleProvider  string               `json:"locale_provider,omitempty"` // One of libc, icu and builtin.
	Locale          string               `json:"locale,omitempty"`          // The provider's locale. For libc, this is the default of lc_collate and lc_ctype.
	LCCollate       string               `json:"lc_collate,omitempty"`
	LCCtype         string               `json:"lc_ctype,omitempty"`
	ConnectionLimit *int32               `json:"connection_limit,omitempty"` // The value -1 means no limit.
	Settings        Settings             `json:"settings,omitempty"`         // The defaults of the database's sessions. The value null resets a default.
	Grants          Grants               `json:"grants,omitempty"`           // The privileges on the database, by role.
	Extensions      map[string]Extension `json:"extensions,omitempty"`
	Schemas         map[string]Schema    `json:"schemas,omitempty"`
	Tracking        *Tracking            `json:"tracking,omitempty"`
}

// Tracking lets applications record events and exposures in a database, with the SQL functions xpd.track and xpd.expose.
//
//openapi:name DeclaredTracking
type Tracking struct {
	State string   `json:"state,omitempty"` // Either present or absent.
	Roles []string `json:"roles,omitzero"`  // All roles that may call the functions. The field is required unless the state is absent.
}

// Extension is an extension in a database.
//
//openapi:name DeclaredExtension
type Extension struct {
	State   string `json:"state,omitempty"` // Either present or absent.
	Schema  string `json:"schema,omitempty"`
	Version string `json:"version,omitempty"`
}

// Schema is a schema in a database.
//
//openapi:name DeclaredSchema
type Schema struct {
	Owner     string            `json:"owner,omitempty"`     // By default, a new schema belongs to the owner of the database.
	Grants    Grants            `json:"grants,omitempty"`    // The privileges on the schema, by role.
	Tables    map[string]Grants `json:"tables,omitempty"`    // The privileges by table or view, and by role. The name * stands for all tables.
	Sequences map[string]Grants `json:"sequences,omitempty"` // The privileges by sequence, and by role. The name * stands for all sequences.
}

// Proposal holds the settings, pg_hba.conf rules and locales that a node validates before they take effect.
//
//openapi:name ConfigProposal
type Proposal struct {
	Settings map[string]string `json:"settings,omitempty"`
	Rules    []string          `json:"rules,omitempty"`
	Locales  []Locale          `json:"locales,omitempty"`
}

// Locale is a locale that a new database needs on every node.
//
//openapi:name ConfigLocale
type Locale struct {
	Provider string `json:"provider"` // Either libc or icu.
	Name     string `json:"name"`
	Version  string `json:"version,omitempty"` // The collation version on the primary. It is empty if the sort order never changes.
}

// Path holds the keys and list indexes that lead to a value of the desired state.
//
//openapi:inline
type Path []string

// Child returns the path of a value below p.
func (p Path) Child(keys ...string) Path { return slices.Concat(p, keys) }

// Problem returns a problem with the value at p.
func (p Path) Problem(format string, args ...any) Problem {
	return Problem{Path: p, Message: fmt.Sprintf(format, args...)}
}

// Problem is an error or a warning about a value of the desired state.
//
//openapi:name ConfigProblem
type Problem struct {
	Path    Path   `json:"path,omitempty"`
	Message string `json:"message"`
}

func (p Problem) String() string {
	if len(p.Path) == 0 {
		return p.Message
	}
	return strings.Join(p.Path, ".") + ": " + p.Message
}

// Actions of a Change. Only Drop deletes data.
const (
	Add    = "add"
	Alter  = "alter"
	Remove = "remove"
	Drop   = "drop"
)

// Change is one difference between the current and the desired state. A change contains no secrets.
//
//openapi:name ConfigDifference
type Change struct {
	Action string `json:"action"` // One of add, alter, remove and drop.
	Object string `json:"object"` // The kind and the name of the object, such as "role shop".
	Detail string `json:"detail,omitempty"`
}

func (c Change) String() string {
	sign := map[string]string{Add: "+", Alter: "~", Remove: "-", Drop: "- DROP"}[c.Action]
	return strings.TrimSuffix(sign+" "+c.Object+": "+c.Detail, ": ")
}

// Plan lists the changes that lead to the desired state.
//
//openapi:name ConfigPlan
type Plan struct {
	Changes  []Change  `json:"changes,omitempty"`
	Errors   []Problem `json:"errors,omitempty"`
	Warnings []Problem `json:"warnings,omitempty"`
}

// HasDrops reports whether the plan drops a database, a role, an extension or the objects of tracking.
func (p Plan) HasDrops() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Action == Drop })
}

// Run describes how a primary reconciles roles and databases.
type Run struct {
	Objects     Objects
	Credentials func(name string) (string, error) // returns a password from the credentials file
	Commit      bool                              // if false, every change is rolled back
	AllowDrop   bool                              // a run that commits may drop objects

	Settings     Settings            // pending changes of the cluster's settings, for the check of the connection limits
	CheckLocales func([]Locale) Plan // has every node check the locales of a new database; nil checks only the primary
}
