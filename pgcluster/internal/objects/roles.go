package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/scram"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// privilegedRefusal explains why a run leaves privileged roles alone. Otherwise an API token would be enough to become a
// superuser, and so to run code on the hosts.
const privilegedRefusal = "the role %s has administrative privileges, so only a superuser can make this change: use pgctl psql on the primary's host"

// ListPrivilegedLogins returns the roles with administrative privileges that can log in, except for xpd's roles.
func ListPrivilegedLogins(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	roles, err := readRoles(ctx, conn)
	var names []string
	for name, r := range spec.Sorted(roles) {
		if r.Privileged && r.Login && !pgcluster.IsOwnRole(name) {
			names = append(names, name)
		}
	}
	return names, err
}

// reconcileRoles creates and alters the roles, and reads the state that the later steps need.
func (s *session) reconcileRoles(ctx context.Context) (err error) {
	if s.roles, err = readRoles(ctx, s.conn); err != nil {
		return err
	}
	// Memberships are revoked before others are granted, so that reversing a membership forms no cycle.
	for _, plan := range []func(string, spec.Role) ([]step, error){s.planRole, s.planRevokedGroups, s.planGrantedGroups} {
		if err := s.executeForRoles(ctx, plan); err != nil {
			return err
		}
	}
	s.roleSQL = s.statements
	if s.roles, err = readRoles(ctx, s.conn); err != nil {
		return err
	}
	if s.databases, err = readDatabases(ctx, s.conn); err != nil {
		return err
	}
	if err := s.checkRolesUnused(ctx, func(db string) bool { _, named := s.Objects.Databases[db]; return !named }); err != nil {
		return err
	}
	s.warnAboutLimits()
	return nil
}

func (s *session) executeForRoles(ctx context.Context, plan func(string, spec.Role) ([]step, error)) error {
	for name, want := range spec.Sorted(s.Objects.Roles) {
		if want.State == spec.Absent {
			continue
		}
		steps, err := plan(name, want)
		if err != nil {
			return err
		}
		if err := s.execute(ctx, steps...); err != nil {
			return err
		}
	}
	return nil
}

func (r *reconciler) planRole(name string, want spec.Role) ([]step, error) {
	var steps []step
	at, object := spec.Path{"roles", name}, "role "+name
	have, exists := r.roles[name]
	if !exists {
		have = role{Inherit: true, Limit: -1, ValidUntil: noExpiry}
		want.Login = cmp.Or(want.Login, new(want.PasswordCredential != ""))
		steps = append(steps, step{at, spec.Add, object, "", "CREATE ROLE " + quoteName(name)})
	}
	alter := func(field, detail, clause string) {
		steps = append(steps, step{at.Child(field), spec.Alter, object, detail, "ALTER ROLE " + quoteName(name) + " " + clause})
	}
	alterFlag := func(field string, have bool, want *bool) {
		if want != nil && *want != have {
			alter(field, describeTransition(field, have, *want), map[bool]string{true: field, false: "no" + field}[*want])
		}
	}
	alterFlag("login", have.Login, want.Login)
	alterFlag("createdb", have.CreateDB, want.CreateDB)
	alterFlag("inherit", have.Inherit, want.Inherit)
	if verifier, err := r.newVerifier(have.Verifier, want.PasswordCredential); err != nil {
		return nil, errorAt(at.Child("password_credential"), "%v", err)
	} else if verifier != "" {
		alter("password_credential", "password from the credential "+want.PasswordCredential, "PASSWORD "+quoteText(verifier))
	}
	if want.ValidUntil != "" {
		expiry, valid := normalizeExpiry(want.ValidUntil)
		if !valid {
			return nil, errorAt(at.Child("valid_until"), "invalid time %q: write a date such as 2027-06-30, a time such as 2027-06-30 18:00+02:00, or infinity", want.ValidUntil)
		}
		if current, _ := normalizeExpiry(have.ValidUntil); current != expiry {
			alter("valid_until", describeTransition("valid_until", current, expiry), "VALID UNTIL "+quoteText(expiry))
		}
	}
	steps = slices.Concat(steps, planInheritance(name, have, want), planSettings(at, object, "ALTER ROLE "+quoteName(name), have.Settings, want.Settings))
	if have.Privileged && len(steps) > 0 {
		return nil, errorAt(steps[0].at, privilegedRefusal, name)
	}
	return append(steps, planLimit("role", name, have.Limit, want.ConnectionLimit)...), nil
}

// newVerifier returns the verifier of the password in a credential, or "" if the current verifier can stay.
func (r *reconciler) newVerifier(current, credential string) (string, error) {
	if credential == "" {
		return "", nil
	}
	password, err := r.Credentials(credential)
	if err != nil || scram.Matches(current, password) {
		return "", err
	}
	return scram.NewVerifier(password)
}

// planInheritance changes the inherit option of the memberships that a role keeps. Since PostgreSQL 16, the attribute of
// the role is only the default for new memberships.
func planInheritance(name string, have role, want spec.Role) []step {
	if want.Inherit == nil {
		return nil
	}
	var steps []step
	for group, grants := range spec.Sorted(have.Groups) {
		var statements []string
		for _, m := range grants {
			if m.differsFrom(*want.Inherit) {
				statements = append(statements, fmt.Sprintf("GRANT %s TO %s WITH INHERIT %t%s", quoteName(group), quoteName(name), *want.Inherit, m.grantedBySQL()))
			}
		}
		if len(statements) > 0 && (want.MemberOf == nil || slices.Contains(want.MemberOf, group)) {
			detail := describeTransition("membership in "+group+", inherit", !*want.Inherit, *want.Inherit)
			steps = append(steps, step{spec.Path{"roles", name, "inherit"}, spec.Alter, "role " + name, detail, strings.Join(statements, ";")})
		}
	}
	return steps
}

// noExpiry is the expiry of a password that stays valid.
const noExpiry = "infinity"

// normalizeExpiry returns the canonical form of a password's expiry, and whether the text is valid.
func normalizeExpiry(text string) (string, bool) {
	if text == noExpiry || text == "-"+noExpiry {
		return text, true
	}
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		if t, err = pgcluster.ParseMoment(text, time.UTC); err != nil {
			return text, false
		}
	}
	return pgcluster.Moment(t), true
}

func (r *reconciler) planRevokedGroups(name string, want spec.Role) ([]step, error) {
	var steps []step
	for group, grants := range spec.Sorted(r.roles[name].Groups) {
		if want.MemberOf == nil || slices.Contains(want.MemberOf, group) {
			continue
		}
		var statements []string
		for _, m := range grants {
			statements = append(statements, "REVOKE "+quoteName(group)+" FROM "+quoteName(name)+m.grantedBySQL())
		}
		steps = append(steps, step{spec.Path{"roles", name, "member_of"}, spec.Alter, "role " + name, "revoke membership in " + group, strings.Join(statements, ";")})
	}
	return steps, nil
}

func (r *reconciler) planGrantedGroups(name string, want spec.Role) ([]step, error) {
	var steps []step
	at := spec.Path{"roles", name, "member_of"}
	for _, group := range slices.Compact(slices.Sorted(slices.Values(want.MemberOf))) {
		if _, isMember := r.roles[name].Groups[group]; isMember {
			continue
		}
		if r.roles[group].Privileged {
			return nil, errorAt(at, privilegedRefusal, group)
		}
		steps = append(steps, step{at, spec.Alter, "role " + name, "grant membership in " + group, "GRANT " + quoteName(group) + " TO " + quoteName(name)})
	}
	return steps, nil
}

// requireRole returns an error if a role neither exists nor is declared as absent. The name "" is no reference.
func (r *reconciler) requireRole(at spec.Path, name string) error {
	if _, exists := r.roles[name]; exists || name == "" || r.Objects.Roles[name].State == spec.Absent {
		return nil
	}
	return errorAt(at, "the role %s does not exist: add the role under roles", name)
}
