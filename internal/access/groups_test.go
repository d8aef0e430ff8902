package access_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// signInLog holds sign-ins by name.
type signInLog map[string]access.SignIn

func (l signInLog) LatestSignIn(name string) (access.SignIn, bool) {
	s, ok := l[name]
	return s, ok
}

func (l signInLog) LatestSignIns() []access.SignIn { return slices.Collect(maps.Values(l)) }

func TestParseGroupRoles(t *testing.T) {
	t.Parallel()
	g, err := access.ParseGroupRoles([]string{"viewer", "cn=a,dc=b=dba,viewer", "Search team=owner:search"})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(g.RolesOf(nil), g.RolesOf([]string{"Search team", "other", "cn=a,dc=b"})); got != "[viewer] [dba owner:search viewer]" {
		t.Errorf("roles: %s", got)
	}
	for entries, want := range map[string]string{
		"=viewer": "name is missing", "a=": "unknown role", "analysts": "unknown role", "a=node": "cannot have", "a=dba;a=viewer": "already sets", "dba;viewer": "already sets",
	} {
		if _, err := access.ParseGroupRoles(strings.Split(entries, ";")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", entries, err, want)
		}
	}
}

// newGuardWithGroups returns a guard at which eva has signed in as an experimenter, and dan as a DBA.
func newGuardWithGroups(t *testing.T) *revocable {
	t.Helper()
	g := newRevocable(t, nil)
	var err error
	if g.GroupRoles, err = access.ParseGroupRoles([]string{"growth=experimenter", "ops=dba"}); err != nil {
		t.Fatal(err)
	}
	g.SignIns = signInLog{"eva": {Name: "eva", Groups: []string{"growth"}}, "dan": {Name: "dan", Groups: []string{"ops"}}}
	return g
}

func TestMayChange_throughGroups(t *testing.T) {
	t.Parallel()
	g := newGuardWithGroups(t)
	for person, want := range map[string]bool{"eva": true, "dan": false, "stranger": false, "ann": true} {
		if got := g.MayChange(person, "Search"); got != want {
			t.Errorf("MayChange(%s) = %t", person, got)
		}
	}
	g.roster = &pgcluster.Roster{People: []pgcluster.Admission{{Holder: pgcluster.Holder{Name: "Eva"}}}}
	if g.MayChange("eva", "Search") {
		t.Error("a blocked user keeps the roles of a group")
	}
}

func TestAdmin_cannotChangeGroupRolesThatTheAdminLacks(t *testing.T) {
	t.Parallel()
	admin, err := newGuardWithGroups(t).AdminFor(access.Principal{Name: "root", Roles: []access.Role{access.RoleAdmin, access.RoleExperimenter}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := admin.SetUserRoles(pgcluster.Roster{}, "eva", nil); err != nil {
		t.Errorf("block an experimenter: %v", err)
	}
	if _, _, err := admin.SetUserRoles(pgcluster.Roster{}, "dan", nil); err == nil {
		t.Error("the admin blocked a DBA")
	}
	blocked := pgcluster.Roster{People: []pgcluster.Admission{{Holder: pgcluster.Holder{Name: "dan"}}}}
	if _, _, err := admin.RemoveUserRoles(blocked, "dan"); err == nil {
		t.Error("the admin unblocked a DBA")
	}
}
