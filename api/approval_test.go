package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

const needsApproval = "/problems/second-person"

// newGuardedNode has the domain money, which covers half of all units and requires approval. The
// experiment dearer runs in that domain at version 2, for Germany only, and sets the value price.
func newGuardedNode(t *testing.T) teamNode {
	t.Helper()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":5000}],"second_person":true,"values":{"fee":2}}`)
	o.createDraft("ann", "dearer", "", "money", `"eligible":"country == \"DE\"",`)
	o.want(200, "bob", "PUT /v1/experiments/dearer/agreement 1", "")
	o.want(200, "ann", "POST /v1/experiments/dearer/start", "")
	return o
}

// revoke replaces the token registry with one that only revokes the named tokens of the token file.
func (o teamNode) revoke(names ...string) {
	roster := &pgcluster.Roster{}
	for _, name := range names {
		roster.Revoked = append(roster.Revoked, pgcluster.Admission{Holder: pgcluster.Holder{Name: name}, Hash: tokenHash(name)})
	}
	o.roster.Store(roster)
}

func TestApproval_withdrawingATreatmentNeedsNone(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/dearer"
	treatments := func(control, other string) string {
		return fmt.Sprintf(`{"treatments":[{"key":"old","control":true,%s},{"key":"new",%s,"values":{"price":1}}]}`, control, other)
	}
	const open, withdrawn = `"weight":1`, `"weight":0,"emptied":true`
	o := newGuardedNode(t)
	o.want(409, "ann", "PATCH"+e, treatments(open, `"weight":0`), needsApproval)
	o.want(409, "ann", "PATCH"+e, treatments(`"weight":2`, withdrawn), needsApproval)
	o.want(409, "ann", "PATCH"+e, treatments(withdrawn, open), needsApproval) // every new unit would get the new price
	o.want(200, "ann", "PATCH"+e, treatments(open, withdrawn))
	o.want(409, "ann", "PATCH"+e, treatments(open, open), needsApproval)

	// A withdrawal during a pause does not block resuming. A treatment can also be withdrawn after a stop that keeps
	// the assignments.
	for _, steps := range [][3]string{{"/pause", "", "/resume"}, {"/stop", `{"keep":true}`, "/switch-off"}} {
		o = newGuardedNode(t)
		o.want(200, "ann", "POST"+e+steps[0], steps[1])
		o.want(200, "ann", "PATCH"+e, treatments(open, withdrawn))
		o.want(200, "vic", "GET"+e+"/agreement", "", `"waits":false`)
		o.want(200, "ann", "POST"+e+steps[2], "")
	}
}

func TestApproval_lapsesWithTheApproversAccess(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/second"
	o := newGuardedNode(t)
	o.createDraft("ann", "second", "Team A", "money", "")
	o.want(200, "bob", "PUT"+e+"/agreement 1", "")
	o.revoke("bob")
	o.want(409, "ann", "POST"+e+"/start", "", needsApproval)
	o.want(200, "vic", "GET"+e+"/agreement", "", `"waits":true`, `"lapsed":true`)
	o.want(200, "olga", "PUT"+e+"/agreement 1", "", `"waits":false`)
	o.want(200, "ann", "POST"+e+"/start", "")

	// The experiment that bob approved before is not affected.
	o.want(200, "ann", "POST /v1/experiments/dearer/pause", "")
	o.want(200, "ann", "POST /v1/experiments/dearer/resume", "")
}

func TestApproval_guardedValuesOutsideTheDomain(t *testing.T) {
	t.Parallel()
	o := newGuardedNode(t)
	setting := func(value string) string {
		return fmt.Sprintf(`{"treatments":[{"key":"old","control":true,"weight":1},{"key":"new","weight":1,"values":{%q:0}}]}`, value)
	}

	// A start needs approval, whether an experiment or the domain itself sets the value.
	for key, value := range map[string]string{"zz_price": "price", "aa_price": "price", "zz_fee": "fee"} {
		e := " /v1/experiments/" + key
		o.createDraft("olga", key, "Team A", "", "")
		o.want(200, "olga", "PATCH"+e, setting(value))
		o.want(409, "olga", "POST"+e+"/start", "", needsApproval, value, "money")
		o.want(200, "vic", "GET"+e+"/agreement", "", `"domain":"money"`, `"value":"`+value+`"`, `"waits":true`)
		o.want(200, "bob", "PUT"+e+"/agreement 2", "")
		o.want(200, "olga", "POST"+e+"/start", "")
	}

	// A running experiment cannot acquire the value by an edit either.
	const e = " /v1/experiments/search"
	o.createDraft("olga", "search", "Team A", "", "")
	o.want(200, "olga", "PATCH"+e, setting("ranking"))
	o.want(200, "olga", "POST"+e+"/start", "")
	o.want(409, "olga", "PATCH"+e, setting("price"), needsApproval)
	o.want(200, "olga", "POST"+e+"/switch-off", "")
	o.want(200, "olga", "PATCH"+e, setting("price"))
	o.want(409, "olga", "POST"+e+"/switch-on", "", needsApproval)
	o.want(200, "olga", "PATCH"+e, setting("ranking"))
	o.want(200, "olga", "POST"+e+"/switch-on", "")

	// OpenFeature resolves a flag to the experiment of that name, even to a draft.
	o.want(201, "olga", "POST /v1/layers", `{"key":"price","unit_type":"user"}`)
	o.want(422, "olga", "POST /v1/experiments", strings.Replace(definitionOf("price", "Team A", ""), `{"price":1}`, "{}", 1), `"field":"key"`)
}

// An experiment in a neighboring domain has other units, until it ships to everyone.
func TestApproval_guardedValuesInANeighboringDomain(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/zz"
	o := newGuardedNode(t)
	o.want(200, "ann", "PUT /v1/domains/other", `{"slots":[{"from":5000,"to":10000}]}`)
	o.createDraft("olga", "zz", "Team A", "other", "")
	o.want(200, "olga", "POST"+e+"/start", "")
	o.want(409, "olga", "POST"+e+"/stop", `{"ship":"new"}`, needsApproval)
	o.want(200, "vic", "GET"+e+"/agreement", "", `"shipping_only":true`, `"waits":false`)
	o.want(200, "bob", "PUT"+e+"/agreement 2", "")
	o.want(200, "olga", "POST"+e+"/stop", `{"ship":"new"}`)

	// Domains divide each unit type on its own, so they do not separate devices from users.
	o.want(201, "olga", "POST /v1/layers", `{"key":"devices","unit_type":"device","domain":"other"}`)
	o.want(201, "olga", "POST /v1/experiments", definitionOf("devices", "Team A", ""))
	o.want(409, "olga", "POST /v1/experiments/devices/start", "", needsApproval)
}
