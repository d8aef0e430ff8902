package api_test

import (
	"strings"
	"testing"
	"time"
)

func TestGuard_releasingAFlagsKillSwitch(t *testing.T) {
	t.Parallel()
	const off, on = "POST /v1/flags/f/switch-off", "POST /v1/flags/f/switch-on"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"owner":"Team A","rules":[{"value":true}]}`)
	o.guardEverything()
	o.want(200, "olga", off, "")
	o.want(200, "olga", on+"?dry_run=1", "", `"approval_domain":"everyone"`)
	o.want(409, "olga", on, "", "change request 1")
	o.wantFlag("f", `"value":false`)
	o.want(200, "vic", "GET /v1/change-requests", "", `"kind":"flag","key":"f"`, `"field":"switched_off"`, `"from":false,"to":true`)
	o.want(409, "olga", "POST /v1/change-requests/1/approve", "", "your own change request")
	o.want(200, "ingo", "POST /v1/change-requests/1/approve", "")
	o.wantFlag("f", `"value":true`)
	o.want(200, "vic", "GET /v1/flags/f/versions", "", "olga, approved by ingo")

	// A request does not outlive the version that it was made for, and a release that serves nothing new needs none.
	o.want(200, "olga", off, "")
	o.want(409, "olga", on, "", "change request 2")
	o.want(200, "olga", "PUT /v1/flags/f", `{"default":false,"owner":"Team A","rules":[{"value":true,"percent":0}]}`)
	o.want(409, "ann", "POST /v1/change-requests/2/approve", "", "is outdated")
	o.want(200, "olga", on, "")
}

func TestGuard_continuingAnExperiment(t *testing.T) {
	t.Parallel()
	const e = "POST /v1/experiments/test/"
	for stop, release := range map[string]string{"switch-off": "switch-on", "pause": "resume"} {
		o := newTeamNode(t)
		o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
		o.createExperimentOn("ann", "test", "", "f", "false", "true")
		o.want(200, "ann", e+"start", "")
		o.guardEverything()
		o.want(200, "ann", e+stop, "")
		o.want(409, "ann", e+release, "", "change request 1")
		o.wantFlag("f", `"value":false`)
		o.want(200, "bob", "POST /v1/change-requests/1/approve", "")
		o.wantFlag("f", `"value":true`)

		o.want(200, "ann", e+stop, "")
		o.want(200, "bob", "PUT /v1/experiments/test/agreement 5", "") // An approval of the stopped version is enough.
		o.want(200, "ann", e+release, "")
	}
}

func TestGuard_previewLinks(t *testing.T) {
	t.Parallel()
	const preview, link, edit = "POST /v1/experiments/test/previews", `{"treatment":"new"}`, "PUT /v1/experiments/test 1"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":0}`)
	o.createExperimentOn("ann", "test", "", "f", "0", "1")
	o.guardEverything()
	o.want(409, "ann", preview, link, "change request 1", "create the preview link again")
	if body := o.sendRequest("ann", preview+"?dry_run=1", link).Body.String(); strings.Contains(body, "test.new.") {
		t.Errorf("a dry run returns a token: %s", body)
	}
	o.want(200, "vic", "GET /v1/change-requests", "", "units that open the preview link")
	o.want(200, "bob", "POST /v1/change-requests/1/approve", "")
	o.want(200, "ann", preview, link, "test.new.")
	o.want(200, "ann", preview, `{"treatment":"old"}`, "test.old.") // The control serves the default value.
	if body := o.want(200, "vic", "GET /v1/change-requests", ""); strings.Count(body, `"status"`) != 1 {
		t.Errorf("want one change request, got %s", body)
	}
	o.want(409, "ann", edit, experimentOn("test", "", "f", "0", "2"), "stored as change request")

	o.clockOffset.Store(int64(8 * 24 * time.Hour)) // The approval and the links have expired.
	o.want(409, "ann", preview, link, "stored as change request")
	o.want(200, "ann", edit, experimentOn("test", "", "f", "0", "2"))
}

func TestGuard_anOwnersPreviewLinkCannotGainAnotherOwnersFlag(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/fee", `{"default":5,"owner":"finance"}`)
	o.createExperimentOn("olga", "test", "Team A", "color", "0", "1")
	o.want(200, "olga", "POST /v1/experiments/test/previews", `{"treatment":"new"}`)
	free := experimentOn("test", "Team A", "fee", "5", "0")
	o.want(403, "olga", "PUT /v1/experiments/test 1", free, "finance")
	o.want(204, "ann", "DELETE /v1/experiments/test", "")
	o.want(403, "olga", "POST /v1/experiments", free, "finance") // The link would apply to the new draft.
}

func TestGuard_deletingADraftWithTesters(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":0,"rules":[{"value":1}]}`)
	o.createExperimentOn("ann", "test", "", "f", "0", "2")
	o.createExperimentOn("ann", "untested", "", "f", "0", "2")
	o.want(200, "ann", "PUT /v1/experiments/test/testers/user/u1", `{"treatment":"old"}`)
	o.guardEverything()
	o.want(204, "ann", "DELETE /v1/experiments/untested", "")
	o.want(409, "ann", "DELETE /v1/experiments/test", "", "change request 1")
	o.wantFlag("f", `"value":0`)
	o.want(200, "bob", "POST /v1/change-requests/1/approve", "")
	o.wantFlag("f", `"value":1`)
	o.want(200, "vic", "GET /v1/flags/f/impacts", "", `"author":"ann, approved by bob","kind":"experiment","key":"test"`)
}

func TestGuard_outlastsTheRevertOfADomainsLastExperiment(t *testing.T) {
	t.Parallel()
	const e = "POST /v1/experiments/test/"
	for _, rules := range []string{`[]`, `[{"value":true}]`} { // With the rule, the reverted experiment holds its units.
		o := newTeamNode(t)
		o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":`+rules+`}`)
		o.want(200, "ann", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":10000}],"second_person":true}`)
		o.want(201, "ann", "POST /v1/layers", `{"key":"test","unit_type":"user","domain":"money"}`)
		o.want(201, "ann", "POST /v1/experiments", experimentOn("test", "", "f", "false", "true"))
		o.want(200, "bob", "PUT /v1/experiments/test/agreement 1", "")
		o.want(200, "ann", e+"start", "")
		o.want(200, "ann", e+"stop", "")
		o.want(200, "ann", "PUT /v1/flags/f", `{"default":true}`, `"proposal"`)
		o.want(409, "ann", e+"archive", "", "change request 1", "the flag f")
		o.want(200, "vic", "GET /v1/change-requests", "", `"unguarded":["f"]`)
		o.wantFlag("f", `"value":false`)
		o.want(200, "bob", "POST /v1/change-requests/1/approve", "")
		o.want(200, "ann", "PUT /v1/flags/f", `{"default":true}`)
		o.wantFlag("f", `"value":true`)
	}
}

func TestGuard_onlyAnAdminEndsADomainsGuardAlone(t *testing.T) {
	t.Parallel()
	const put, slots = "PUT /v1/domains/money", `{"slots":[{"from":0,"to":10000}]`
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":0}`)
	o.want(200, "ann", put, slots+`,"second_person":true,"values":{"f":0}}`)
	o.want(409, "ann", put, slots+`,"second_person":true}`, "to approve changes of the flag f")
	o.want(200, "boss", put, slots+`}`)
}
