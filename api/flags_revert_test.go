package api_test

import (
	"fmt"
	"strings"
	"testing"
)

const revertChat = "POST" + chatExperiment + "/stop"

func TestRevert_endsARestoredRule(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, "")
	o.want(200, "ann", "POST"+chatExperiment+"/ship", `{"treatment":"on"}`)
	shipped := o.want(200, "ann", "GET /v1/flags/chat", "")
	o.want(200, "ann", revertChat, `{}`)
	o.want(200, "ann", "PUT /v1/flags/chat", shipped)
	o.want(200, "ann", "PATCH"+chatExperiment, `{"description":"second try"}`, "revert the experiment again")
	o.wantChat("after the restore", "u", "DE", "+")
	o.want(200, "ann", revertChat, `{}`, `"version":6`)
	o.wantChat("after the second revert", "u", "DE", "-")
	o.want(200, "ann", revertChat, `{}`, `"version":6`)
}

func TestRevert_waitsForNobodyAndShowsNoLaterRule(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"owner":"finance","default":"off","rules":[{"when":"country == 'DE'","value":"later"}]}`)
	o.createExperimentOn("ann", "test", "Team A", "f", `"off"`, `"on"`)
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	o.wantFlag("f", `"value":"on"`)
	o.guardEverything()
	if body := o.want(200, "olga", "POST /v1/experiments/test/stop", `{}`, `"rollback":true`); strings.Contains(body, `"to":"later"`) {
		t.Errorf("the impact has a move to the later rule: %s", body)
	}
	o.wantFlag("f", `"value":"off"`)
}

func TestRevert_holdsTheRevertedRunThroughEdits(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, `{"value":true}`)
	o.want(200, "ann", "PUT /v1/segments/germans", `{"rule":"country == 'DE'"}`)
	o.want(200, "ann", "PATCH"+chatExperiment, `{"eligible":"segment('germans')"}`)
	o.readChat("u", "DE")
	o.want(200, "ann", revertChat, `{}`)
	for _, edit := range []string{
		`{"slots":[{"from":0,"to":1000}]}`,
		`{"eligible":"country == 'FR'"}`,
		`{"treatments":[{"key":"off","control":true,"weight":1},{"key":"on","weight":1}]}`,
	} {
		if body := o.want(200, "ann", "PATCH"+chatExperiment, edit); strings.Contains(body, `"impact"`) {
			t.Errorf("the edit %s has an impact: %s", edit, body)
		}
		o.wantChat("after the edit "+edit, "new", "DE", "-")
		o.wantChat("after the edit "+edit, "u", "FR", "-") // enrolled, although no longer eligible
		o.wantChat("after the edit "+edit, "new", "FR", "+")
	}
	o.want(422, "ann", "DELETE /v1/segments/germans", "", "the experiment chat_test")
	o.want(200, "ann", "POST"+chatExperiment+"/new-run 7", "", "units that leave the experiment get true from rule 2 of the flag chat")
}

func TestRevert_holdsUnitsAboveAnotherExperiment(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, "")
	o.createExperimentOn("ann", "below", "", "chat", "false", "true")
	o.want(200, "ann", "POST /v1/experiments/below/start", "")
	o.want(200, "ann", revertChat, `{}`)
	o.wantChat("after the revert", "u", "DE", "-")
	o.wantChat("after the revert", "u", "FR", "+")
}

func TestRevert_holdsUnitsInAFullFlag(t *testing.T) {
	t.Parallel()
	var rules strings.Builder
	for i := range 49 {
		fmt.Fprintf(&rules, `{"when":"country == 'C%d'","value":true},`, i)
	}
	o := newChatNode(t, rules.String()+`{"value":true}`)
	o.want(200, "ann", revertChat, `{}`)
	o.wantChat("after the revert", "u", "DE", "-")
	o.want(200, "ann", "PUT /v1/flags/chat", strings.Replace(o.want(200, "ann", "GET /v1/flags/chat", ""), "C0", "C", 1))
}
