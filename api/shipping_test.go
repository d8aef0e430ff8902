package api_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// countShipped returns how many of 200 visitors from a country get the shipped treatment of the experiment dearer. It
// fails the test if the OpenFeature flag disagrees with the treatment.
func (o teamNode) countShipped(country string) (shipped int) {
	o.t.Helper()
	for i := range 200 {
		treatments := o.want(200, "web", "POST /v1/treatments", fmt.Sprintf(`{"unit":{"type":"user","id":"u%d"},"attributes":{"country":%q}}`, i, country))
		flag := o.want(200, "web", "POST /ofrep/v1/evaluate/flags/price", fmt.Sprintf(`{"context":{"targetingKey":"u%d","country":%q}}`, i, country))
		gets := strings.Contains(treatments, `"reason":"shipped"`)
		if gets != strings.Contains(flag, `"value":1`) {
			o.t.Fatalf("the treatments are %s, but the flag is %s", treatments, flag)
		}
		if gets {
			shipped++
		}
	}
	return shipped
}

func TestShipping_toTheTestedAudience(t *testing.T) {
	t.Parallel()
	const stop = "POST /v1/experiments/dearer/stop"
	o := newGuardedNode(t)
	o.want(422, "ann", stop, `{"tested_audience":true}`, `"field":"tested_audience"`)
	if response := o.want(200, "ann", stop, `{"ship":"new","tested_audience":true}`, `"tested_audience":true`); strings.Contains(response, "newly_included") {
		t.Errorf("nobody is newly included, but the response is %s", response)
	}
	// The domain has half of the units. The experiment's own share of 50 % no longer applies.
	if germany, france := o.countShipped("DE"), o.countShipped("FR"); germany < 68 || germany > 132 || france != 0 {
		t.Errorf("%d visitors from Germany and %d from France get the price, want about 100 and 0", germany, france)
	}
	o.want(409, "ann", "PATCH /v1/experiments/dearer?accept_bias=1", `{"eligible":null}`, needsApproval)
	o.want(200, "ann", "POST /v1/experiments/dearer/switch-off", "")
	if got := o.countShipped("DE"); got != 0 {
		t.Errorf("%d visitors get the price after the kill switch", got)
	}
}

func TestShipping_toEveryoneNeedsApproval(t *testing.T) {
	t.Parallel()
	const e, everyone = " /v1/experiments/dearer", `{"ship":"new"}`
	o := newGuardedNode(t)
	o.want(409, "ann", "POST"+e+"/stop", everyone, needsApproval, "country", "money", "tested_audience")
	o.want(409, "ann", "POST"+e+"/stop?dry_run=1", everyone, needsApproval, "country", "money")
	o.want(200, "ann", "POST"+e+"/switch-off", "")
	o.want(409, "ann", "POST"+e+"/stop", everyone, needsApproval)
	o.want(200, "ann", "POST"+e+"/switch-on", "")

	// An approval of edits is not an approval of a wider audience.
	o.want(200, "ann", "POST"+e+"/pause", "")
	o.want(200, "ann", "PATCH"+e, `{"max_units":1000}`) // version 6
	o.want(200, "bob", "PUT"+e+"/agreement 6", "")
	o.want(409, "ann", "POST"+e+"/stop", everyone, needsApproval)
	o.want(200, "ann", "POST"+e+"/stop", `{"ship":"new","tested_audience":true}`) // version 7

	o.want(409, "ann", "POST"+e+"/stop", everyone, needsApproval)
	o.want(200, "bob", "PUT"+e+"/agreement 7", "")
	o.want(409, "bob", "POST"+e+"/stop", everyone, needsApproval)
	o.want(200, "ann", "POST"+e+"/stop", everyone)
	if got := o.countShipped("FR"); got != 200 {
		t.Errorf("%d of 200 visitors from France get the price, want all", got)
	}

	// Taking the treatment away again needs no approval.
	o.want(409, "ann", "POST"+e+"/stop", `{"ship":"old"}`, needsApproval)
	o.want(200, "ann", "POST"+e+"/stop", `{"ship":"new","tested_audience":true}`)
	o.want(200, "ann", "POST"+e+"/stop", `{}`)
}

func TestShipping_namesWhoIsNewlyIncluded(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/domains/half", `{"slots":[{"from":0,"to":5000}]}`)
	o.want(200, "ann", "PUT /v1/domains/quarter", `{"parent":"half","slots":[{"from":0,"to":5000}]}`)
	o.createDraft("ann", "plain", "", "", "")
	o.createDraft("ann", "narrow", "", "quarter", `"eligible":"age > 17","requires":[{"experiment":"plain","treatments":["new"]}],`)
	for key, want := range map[string][]string{"plain": nil, "narrow": {"75 % of units outside the domain quarter", "age > 17", "new in the experiment plain"}} {
		o.want(200, "ann", "POST /v1/experiments/"+key+"/start", "")
		for _, query := range []string{"?dry_run=1", "", ""} { // the last request is a retry
			var got struct {
				NewlyIncluded []string `json:"newly_included"`
				Warnings      []string `json:"warnings"`
			}
			testkit.NoError(t, json.Unmarshal([]byte(o.want(200, "ann", "POST /v1/experiments/"+key+"/stop"+query, `{"ship":"new"}`)), &got))
			if len(got.NewlyIncluded) != len(want) || len(got.Warnings) != min(1, len(want)) {
				t.Fatalf("%s%s: got %+v, want %q", key, query, got, want)
			}
			for i, text := range want {
				if !strings.Contains(got.NewlyIncluded[i], text) || !strings.Contains(got.Warnings[0], text) {
					t.Errorf("%s%s: got %+v, want %q", key, query, got, text)
				}
			}
		}
	}
}

// Shipping a withdrawn treatment undoes the withdrawal, so it has the same guards as an edit that does.
func TestShipping_aWithdrawnTreatment(t *testing.T) {
	t.Parallel()
	const e, ship = " /v1/experiments/dearer", `{"ship":"new","tested_audience":true}`
	o := newGuardedNode(t)
	o.want(200, "ann", "PATCH"+e+"?accept_bias=1", `{"treatments":[
		{"key":"old","control":true,"weight":1},{"key":"new","weight":0,"emptied":true,"values":{"price":1}}]}`) // version 3
	o.want(409, "ann", "POST"+e+"/stop", ship, needsApproval, "withdrawn")
	o.want(200, "bob", "PUT"+e+"/agreement 3", "")
	o.want(409, "bob", "POST"+e+"/stop", ship, needsApproval, "your own approval does not count")
	o.want(200, "ann", "POST"+e+"/stop?dry_run=1", ship, "ship: new was withdrawn")
	o.want(200, "ann", "POST"+e+"/stop", ship, "ship: new was withdrawn")
}

func TestApproval_saysThatTheApproverCannotStart(t *testing.T) {
	t.Parallel()
	o := newGuardedNode(t)
	o.createDraft("ann", "cheaper", "", "money", "")
	o.want(200, "bob", "PUT /v1/experiments/cheaper/agreement 1", "")
	o.want(409, "bob", "POST /v1/experiments/cheaper/start", "", needsApproval, "your own approval does not count")
}

func TestValues_warnings(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.createDraft("ann", "values", "", "", "")
	response := o.want(200, "ann", "PATCH /v1/experiments/values", `{"treatments":[
		{"key":"old","control":true,"weight":1,"values":{"zip":"01234","price":9}},
		{"key":"new","weight":1,"values":{"zip":12345,"price":9.5,"sku":12345678901234567891}}]}`,
		"zip is a string in old and a number in new", "sku in new is too large for an integer")
	if strings.Contains(response, "price is") {
		t.Errorf("an integer and a fraction are both numbers, but the response is %s", response)
	}
}
