package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

const pilotExclusion, pilotPosition = `{"when":"segment(\"blocked\")","value":false}`, `{"experiment":"test"}`

// newPilotNode returns a node with the draft test for the segment pilot. The draft is below an exclusion in the flag f.
func newPilotNode(t *testing.T) teamNode {
	t.Helper()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/blocked", `{}`)
	o.want(200, "ann", "PUT /v1/segments/blocked/units?type=user", "u1\n")
	o.want(200, "ann", "PUT /v1/segments/pilot", `{"rule":"plan == 'pilot'"}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[`+pilotExclusion+`,`+pilotPosition+`]}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.want(200, "ann", "PATCH /v1/experiments/test", `{"eligible":"segment('pilot')"}`)
	return o
}

func (o teamNode) wantNotification(text string) {
	o.t.Helper()
	var all strings.Builder
	err := flagoutbox.Drain(o.t.Context(), pgtest.DB{Pool: o.pool}, func(entries []flagoutbox.Entry) bool {
		for _, e := range entries {
			fmt.Fprintf(&all, "%s: %s\n", e.Kind, e.Summary)
		}
		return true
	})
	if err != nil || !strings.Contains(all.String(), text) {
		o.t.Errorf("want the notification %q, got %v and:\n%s", text, err, &all)
	}
}

func TestReviews_approvalCoversOnlyTheApprovedAudience(t *testing.T) {
	t.Parallel()
	const cancels, list = "cancels the approval of the experiment test", "PUT /v1/segments/blocked/units?type=user"
	o := newPilotNode(t)
	o.guardEverything()
	rules := func(rules ...string) string { return `{"default":false,"rules":[` + strings.Join(rules, ",") + `]}` }
	approve := func(version int) {
		o.want(200, "bob", fmt.Sprint("PUT /v1/experiments/test/agreement ", version), "", `"waits":false`)
	}
	for _, change := range []struct {
		request, body string
		widens        bool
	}{
		{"PUT /v1/flags/f", rules(pilotPosition), true},
		{"PUT /v1/flags/f", rules(pilotExclusion, pilotPosition), false},
		{list, "u1\nu2\n", false},
		{list, "u2\n", true},
		{"PUT /v1/segments/pilot", `{"rule":"plan == 'pilot'","description":"Pilot customers"}`, false},
		{"PUT /v1/segments/pilot", `{"rule":"true"}`, true},
		{"PUT /v1/domains/everyone", `{"second_person":true,"holdout":1000}`, false},
		{"PUT /v1/domains/everyone", `{"second_person":true}`, true},
		{"PUT /v1/flags/f", rules(pilotExclusion), true},
	} {
		approve(2)
		if body := o.want(200, "ann", change.request, change.body); strings.Contains(body, cancels) != change.widens {
			t.Errorf("%s %s: want a canceled approval: %t, got %s", change.request, change.body, change.widens, body)
		}
		if change.widens {
			o.want(409, "ann", "POST /v1/experiments/test/start", "", "approve version 2")
			o.wantNotification("the approval of the experiment test was canceled by ann")
		}
	}
	approve(2)
	o.want(200, "ann", "PUT /v1/segments/pilot?dry_run=1", `{"rule":"plan != ''"}`, cancels)
	o.want(200, "ann", "POST /v1/experiments/test/start", "")

	o.want(200, "ann", "POST /v1/experiments/test/stop", `{}`)
	approve(4)
	o.want(200, "ann", "PUT /v1/segments/pilot", `{"rule":"plan != ''"}`, cancels)
	o.want(409, "ann", "POST /v1/experiments/test/new-run 4", "", "approve version 4")
}

func TestReviews_pendingChangesEndIfTheirSegmentChanges(t *testing.T) {
	t.Parallel()
	o := newPilotNode(t)
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	o.want(200, "ann", "POST /v1/experiments/test/stop", `{}`)
	o.guardEverything()
	o.want(200, "ann", "PUT /v1/flags/g", `{"default":false,"rules":[{"when":"segment('pilot')","value":true}]}`, `"id":1`)
	o.want(409, "ann", "POST /v1/experiments/test/ship", `{"treatment":"new"}`, "change request 1")
	o.want(200, "ann", "PUT /v1/segments/pilot", `{"rule":"true"}`, "cancels the proposal for the flag g", "cancels change request 1")
	o.want(409, "bob", "POST /v1/flags/g/approve", `{"proposal":1}`, "no pending proposal")
	o.want(409, "bob", "POST /v1/change-requests/1/approve", "", "is outdated")

	o.want(409, "ann", "POST /v1/experiments/test/ship", `{"treatment":"new"}`, "change request 2")
	o.want(204, "bob", "POST /v1/change-requests/2/reject", "")
	o.wantNotification("proposal_closed: flag f will not change through the experiment test, because change request 2 was rejected by bob")
}

func TestImpact_scheduledStepAboveAnExperimentBiasesIt(t *testing.T) {
	t.Parallel()
	const report, edit = "GET /v1/experiments/test/report", "flags.f.exclusions"
	o := newTeamNode(t)
	step := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"value":true,"percent":0,"schedule":[{"at":"`+step+`","percent":100}]},`+pilotPosition+`]}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.want(200, "ann", "POST /v1/experiments/test/start", "", "rule 1 goes from 0 % to 100 % at "+step+", which will bias the result")
	o.wantFlag("f", `"source":"experiment"`)
	if body := o.want(200, "ann", report, ""); strings.Contains(body, edit) {
		t.Errorf("the step biases the result before its time: %s", body)
	}
	o.clockOffset.Store(int64(2 * time.Hour))
	o.want(200, "ann", report, "", edit, "as scheduled, rule 1 goes from 0 % to 100 %")
}
