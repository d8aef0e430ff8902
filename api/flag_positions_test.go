package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	putChat       = "PUT /v1/flags/chat"
	chatExclusion = `{"when":"segment('blocked')","value":false}`
	chatPosition  = `{"experiment":"chat_test"}`
	keptAsRule2   = "the position of the experiment chat_test is kept as rule 2"
)

func chatWith(rules ...string) string {
	return `{"default":false,"rules":[` + strings.Join(rules, ",") + `]}`
}

// propose sends a change of a flag that must wait for approval, and returns the body that approves the proposal.
func (o teamNode) propose(request, body string) string {
	o.t.Helper()
	f := decodeJSON[experiment.FlagStatus](o.t, o.want(200, "ann", request, body, `"proposal"`, "takes effect only after"))
	return fmt.Sprintf(`{"proposal":%d}`, f.Proposal.ID)
}

func TestFlags_writeThatOmitsAPositionKeepsIt(t *testing.T) {
	t.Parallel()
	const french = `{"when":"country == 'FR'","value":true}`
	o := newChatNode(t, chatExclusion)
	o.want(200, "ann", putChat, chatWith(chatExclusion, chatPosition), `"version":2`, `"live_experiments":["chat_test"]`)
	assigned := o.readChat("u", "DE")

	o.want(200, "ann", putChat, chatWith(chatExclusion), `"version":2`, keptAsRule2)
	o.want(200, "ann", putChat, chatWith(chatExclusion, `{"value":true,"experiment":"chat_test"}`), `"version":2`, keptAsRule2, "ship the experiment")
	o.want(200, "ann", "POST"+chatExperiment+"/pause", "")
	o.want(200, "ann", "POST /v1/flags/chat/restore", `{"version":1}`, `"version":2`, keptAsRule2)
	for range 2 {
		o.want(200, "ann", putChat, chatWith(chatExclusion, french), `"version":3`, keptAsRule2)
	}
	o.wantChat("after the writes", "u", "DE", "-----"+assigned[5:])

	o.want(200, "ann", "POST"+chatExperiment+"/stop", `{}`)
	if body := o.want(200, "ann", putChat, chatWith(chatExclusion), `"version":4`); strings.Contains(body, chatPosition) {
		t.Errorf("a stopped experiment keeps its position: %s", body)
	}
}

func TestFlags_proposalAndThePositionOfANewExperiment(t *testing.T) {
	t.Parallel()
	const exclusion, position = `{"when":"country == 'DE'","value":false}`, `{"experiment":"test"}`
	const french, approve = `{"when":"country == 'FR'","value":true}`, "POST /v1/flags/chat/approve"
	o := newTeamNode(t)
	o.want(200, "ann", putChat, chatWith(exclusion))
	o.createExperimentOn("ann", "test", "", "chat", "false", "true")
	o.guardEverything()

	o.want(200, "ann", putChat, chatWith(exclusion, french), `"id":1`)
	o.want(200, "ann", putChat, chatWith(exclusion, position), `"version":2`, `"id":1`) // The proposal gets the position too.
	o.want(200, "bob", approve, `{"proposal":1}`, `"version":3`, position, "FR")

	approval := o.propose(putChat, chatWith(exclusion, `{"when":"country == 'US'","value":true}`))
	o.want(200, "bob", "PUT /v1/experiments/test/agreement 1", "")
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	if body := o.want(200, "vic", "GET /v1/flags/chat", "", `"proposal"`); strings.Contains(body, "biases") || strings.Contains(body, `"field":"rule 2"`) {
		t.Errorf("the proposal shows the removal of the position: %s", body)
	}
	o.want(200, "bob", approve, approval, `"version":4`, "US", "the position of the experiment test is kept as rule 2")
	o.wantFlag("chat", `"value":false`)
}
