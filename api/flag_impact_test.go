package api_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// experimentOn returns an experiment whose control and treatment give a flag the two values.
func experimentOn(key, owner, flag, control, treatment string) string {
	return fmt.Sprintf(`{"key":%q,"layer":%[1]q,"owner":%q,"slots":[{"from":0,"to":10000}],"treatments":[
		{"key":"old","control":true,"weight":0,"values":{%q:%s}},{"key":"new","weight":1,"values":{%[3]q:%[5]s}}]}`, key, owner, flag, control, treatment)
}

func (o teamNode) createExperimentOn(who, key, owner, flag, control, treatment string) {
	o.t.Helper()
	o.want(201, who, "POST /v1/layers", `{"key":"`+key+`","unit_type":"user"}`)
	o.want(201, who, "POST /v1/experiments", experimentOn(key, owner, flag, control, treatment))
}

func (o teamNode) guardEverything() {
	o.t.Helper()
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"second_person":true}`)
}

// approveRequest sends a request that must become a change request, and approves that change request.
func (o teamNode) approveRequest(author, approver, request, body string) {
	o.t.Helper()
	id := regexp.MustCompile(`stored as change request (\d+)`).FindStringSubmatch(o.want(409, author, request, body))
	if id == nil {
		o.t.Fatalf("%s did not create a change request", request)
	}
	o.want(200, approver, "POST /v1/change-requests/"+id[1]+"/approve", "")
}

func TestImpact_loweringARuleThatReleasesAnotherValueNeedsApproval(t *testing.T) {
	t.Parallel()
	rules := func(a, b int) string {
		return fmt.Sprintf(`{"default":"off","rules":[{"value":"a","percent":%d},{"value":"b","percent":%d}]}`, a, b)
	}
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", rules(100, 100))
	o.guardEverything()
	o.want(200, "ann", "PUT /v1/flags/f", rules(0, 100), `"version":1`, `"proposal"`)
	o.wantFlag("f", `"value":"a"`)
	o.want(200, "vic", "GET /v1/flags/f", "", `"from":"a","to":"b"`)
	o.want(200, "ann", "POST /v1/flags/f/switch-off", "")
	o.want(200, "ann", "PUT /v1/flags/f", rules(0, 100), `"version":2`, `"dormant":true`)
	o.approveRequest("ann", "bob", "POST /v1/flags/f/switch-on", "")
	o.want(200, "ann", "PUT /v1/flags/f", rules(0, 0), `"version":4`, `"rollback":true`)
	o.wantFlag("f", `"value":"off"`)
}

func TestImpact_segmentOfAGuardedFlag(t *testing.T) {
	t.Parallel()
	const put, germans = "PUT /v1/segments/vip", `{"rule":"country == 'DE'"}`
	o := newTeamNode(t)
	o.want(200, "ann", put, `{"rule":"plan == 'gold'"}`)
	o.want(200, "ann", "PUT /v1/segments/outer", `{"rule":"segment('vip')"}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"when":"segment('outer')","value":true}]}`)
	o.guardEverything()
	o.want(409, "bob", put+"?reason=launch", germans, "change request 1", "the flag f")
	o.wantFlag("f", `"value":false`)
	o.want(200, "vic", "GET /v1/usage", "", `"vip":{"flags":["f"],"segments":["outer"]}`)
	o.want(200, "bob", put+"?dry_run=1", `{"rule":"true"}`, `"flag":"f"`, `"approval_domain":"everyone"`, "after the change", "the value of the flag f changes")
	o.want(409, "bob", put+"?reason=launch", germans, "change request 1")
	o.want(200, "vic", "GET /v1/change-requests", "", `"author":"bob"`, `"status":"pending"`, `country == 'DE'`)

	const approve = "POST /v1/change-requests/1/approve"
	o.want(409, "bob-laptop", approve, "", "your own change request")
	o.want(403, "olga", approve, "")
	o.want(403, "olga", "POST /v1/change-requests/1/reject", "")
	o.want(403, "vic", approve, "")
	o.want(404, "ann", "POST /v1/change-requests/9/approve", "")
	o.want(200, "ann", approve+"?dry_run=1", "", `"flag":"f"`)
	o.wantFlag("f", `"value":false`)
	o.want(200, "ann", approve, "")
	o.want(200, "ann", approve, "")
	o.wantFlag("f", `"value":true`)
	o.want(200, "vic", "GET /v1/flags/f/impacts", "", `"author":"bob, approved by ann","reason":"launch","kind":"segment","key":"vip"`)

	o.want(409, "bob", put, `{"rule":"true"}`, "change request 2")
	o.want(409, "bob", put, `{"rule":"false"}`, "change request 3")
	o.want(409, "ann", "POST /v1/change-requests/2/approve", "", "is replaced")
	o.want(200, "ann", put, `{"rule":"country == 'DE'","description":"Germans"}`)
	o.want(409, "ann", "POST /v1/change-requests/3/approve", "", "is outdated")
	o.want(409, "bob", put, `{"rule":"true"}`, "change request 4")
	o.want(200, "bob", "PUT /v1/flags/g", `{"default":0,"rules":[{"when":"segment('vip')","value":1}]}`, `"id":1`)
	o.want(200, "ann", "POST /v1/flags/g/approve", `{"proposal":1}`)
	o.want(409, "ann", "POST /v1/change-requests/4/approve", "", "the flag g differs")
	o.want(204, "ann", "POST /v1/change-requests/4/reject?reason=too+wide", "")
	o.want(200, "vic", "GET /v1/change-requests", "", `"status":"rejected","closed_by":"ann","comment":"too wide"`)
}

func TestImpact_listsDomainsAndTestersOfAGuardedFlag(t *testing.T) {
	t.Parallel()
	const list = "PUT /v1/segments/beta/units?type=user"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/beta", `{}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":0,"rules":[{"when":"segment(\"beta\")","value":1}]}`)
	o.createExperimentOn("ann", "test", "", "f", "0", "3")
	o.guardEverything()
	o.want(200, "bob", list+"&dry_run=1", "u1\n", `"approval_domain":"everyone"`)
	for i, change := range []struct{ request, body, before, after string }{
		{"PUT /v1/domains/everyone", `{"second_person":true,"values":{"f":2}}`, "0", "2"},
		{list, "u1\nu2\n", "2", "1"},
		{"PUT /v1/experiments/test/testers/user/u1", `{"treatment":"new"}`, "1", "3"},
		{"PUT /v1/experiments/test 1", experimentOn("test", "", "f", "0", "4"), "3", "4"},
	} {
		o.want(409, "bob", change.request, change.body, fmt.Sprint("change request ", i+1))
		o.wantFlag("f", `"value":`+change.before)
		if body := o.want(200, "vic", "GET /v1/change-requests", ""); strings.Contains(body, "u1") {
			t.Errorf("a viewer sees a unit's ID: %s", body)
		}
		o.want(200, "ann", fmt.Sprintf("POST /v1/change-requests/%d/approve", i+1), "")
		o.wantFlag("f", `"value":`+change.after)
	}
	o.approveRequest("bob", "ann", "DELETE /v1/experiments/test/testers/user/u1", "")
	o.wantFlag("f", `"value":1`)

	o.want(409, "bob", list, "u3\nu4\n", "change request 6")
	o.want(409, "bob", "PUT /v1/experiments/test/testers/user/u3", `{"treatment":"new"}`, "change request 7")
	o.want(200, "ann", "GET /v1/change-requests", "", "user/u3")
	o.want(200, "ann", "DELETE /v1/units/user/u3", "")
	o.want(404, "ann", "POST /v1/change-requests/7/approve", "")
	o.want(200, "ann", "POST /v1/change-requests/6/approve", "")
	o.want(200, "ann", "GET /v1/segments/beta", "", `"listed":1`)
}

func TestImpact_stepsOfAnExperimentOnAGuardedFlag(t *testing.T) {
	t.Parallel()
	const e = "POST /v1/experiments/test/"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":1}],"second_person":true}`)
	o.want(200, "ann", "PUT /v1/domains/rest", `{"slots":[{"from":1,"to":10000}]}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"value":true,"domain":"money"}]}`)
	o.want(200, "bob", "POST /v1/flags/f/approve", `{"proposal":1}`)
	o.want(201, "ann", "POST /v1/layers", `{"key":"test","unit_type":"user","domain":"rest"}`)
	o.want(201, "ann", "POST /v1/experiments", experimentOn("test", "Team A", "f", "false", "true"))
	o.want(409, "olga", e+"start", "", "xpd experiment approve")
	o.want(200, "bob", "PUT /v1/experiments/test/agreement 1", "")
	o.want(200, "ann", e+"start", "")
	o.wantFlag("f", `"value":true`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"owner":"Team A","rules":[{"value":true,"domain":"money"}]}`, `"version":2`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"owner":"Team A","rules":[{"value":true,"domain":"money","percent":0}]}`, `"version":3`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"owner":"Team A"}`, `"version":3`, `"proposal"`) // The change removes the guard.

	soon := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	o.want(409, "olga", e+"ship", `{"treatment":"new","percent":10,"schedule":[{"at":"`+soon+`","percent":100}]}`, "change request 1")
	o.clockOffset.Store(int64(2 * time.Hour))
	o.want(409, "ingo", "POST /v1/change-requests/1/approve", "", "a scheduled step has passed")
	o.want(409, "olga", e+"ship", `{"treatment":"new","percent":100}`, "change request 2")
	o.want(200, "ingo", "POST /v1/change-requests/2/approve", "")
	o.want(200, "olga", e+"ship", `{"treatment":"new","percent":0}`, `"rollback":true`)
	o.want(200, "olga", e+"switch-off", "")
	o.want(409, "olga", e+"ship", `{"treatment":"new","percent":100}`, "change request 3")
	o.want(200, "olga", e+"switch-on", "")
	o.wantFlag("f", `"value":false`)
}

func TestImpact_ownerCannotSetAnotherOwnersFlag(t *testing.T) {
	t.Parallel()
	const e, denied = "/v1/experiments/free", `the flag fee, which has the owner \"finance\"`
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/fee", `{"default":5,"owner":"finance"}`)
	o.createExperimentOn("olga", "free", "Team A", "fee", "0", "0")
	o.want(403, "olga", "POST "+e+"/start", "", denied)
	o.want(403, "olga", "PUT "+e+"/testers/user/u1", `{"treatment":"new"}`, denied)
	o.want(403, "olga", "POST "+e+"/previews", `{"treatment":"new"}`, denied)
	o.wantFlag("fee", `"value":5`)
	o.want(200, "ann", "POST "+e+"/start", "")
	o.want(200, "vic", "GET /v1/flags/fee/impacts", "", `"kind":"experiment","key":"free"`, `"from":5,"to":0`)
	o.want(403, "olga", "PUT "+e+"?accept_bias=1 2", experimentOn("free", "Team A", "fee", "0", "1"), denied)
	o.want(200, "olga", "PATCH "+e, `{"description":"No fee"}`)
	o.want(200, "olga", "POST "+e+"/switch-off", "")
	o.want(403, "olga", "POST "+e+"/switch-on", "", denied)
	o.want(200, "ann", "POST "+e+"/switch-on", "")
	o.want(200, "olga", "POST "+e+"/stop", "")
	o.wantFlag("fee", `"value":5`)
	o.want(403, "olga", "POST "+e+"/stop", `{"keep":true}`, denied)
}

func TestImpact_segmentOfAPendingProposalCannotBeDeleted(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/beta", `{}`)
	o.guardEverything()
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":0,"rules":[{"when":"segment('beta')","value":1}]}`, `"proposal"`)
	o.want(422, "bob", "DELETE /v1/segments/beta", "", "the pending proposal for the flag f")
	o.want(204, "bob", "DELETE /v1/flags/f/proposal", "")
	o.want(204, "bob", "DELETE /v1/segments/beta", "")
}

func TestImpact_overriddenRulesAndExclusions(t *testing.T) {
	t.Parallel()
	const blocked, e = `{"when":"country == 'DE'","value":false}`, "POST /v1/experiments/test/"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[`+blocked+`]}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	const warning = "the experiment overrides rule 1 (false when country == 'DE') of the flag f"
	o.want(200, "ann", e+"start", "", warning)
	o.want(200, "ann", e+"ship?dry_run=1", `{"treatment":"new"}`, warning)
	o.wantFlag("f", `"value":true`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[`+blocked+`,{"experiment":"test"}]}`, `"biases":["test"]`, "the change biases test")
	o.wantFlag("f", `"value":false`)
	o.want(200, "ann", "GET /v1/experiments/test/report", "", "flags.f.exclusions")
}
