package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

const (
	chatExperiment = " /v1/experiments/chat_test"
	chatUsers      = 20
)

// newChatNode returns a node with the flag chat, which has the given rules, and a running experiment on that flag for German users.
// The segment blocked contains the users u0 to u4.
func newChatNode(t *testing.T, rules string) teamNode {
	t.Helper()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/blocked", `{}`)
	o.want(200, "ann", "PUT /v1/segments/blocked/units?type=user", "u0\nu1\nu2\nu3\nu4\n")
	o.want(200, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+rules+`]}`)
	o.want(201, "ann", "POST /v1/layers", `{"key":"chat","unit_type":"user"}`)
	o.want(201, "ann", "POST /v1/experiments", `{"key":"chat_test","layer":"chat","slots":[{"from":0,"to":10000}],"eligible":"country == 'DE'","treatments":[
		{"key":"off","control":true,"weight":1,"values":{"chat":false}},{"key":"on","weight":1,"values":{"chat":true}}]}`)
	o.want(200, "ann", "POST"+chatExperiment+"/start", "")
	return o
}

// readChat returns the flag's values for the users whose IDs start with prefix, as a string of + and -.
func (o teamNode) readChat(prefix, country string) (values string) {
	o.t.Helper()
	for i := range chatUsers {
		request := fmt.Sprintf(`{"unit":{"type":"user","id":"%s%d"},"attributes":{"country":%q},"flags":["chat"]}`, prefix, i, country)
		response := decodeJSON[wire.TreatmentsResponse](o.t, o.want(200, "web", "POST /v1/treatments", request))
		values += map[bool]string{true: "+", false: "-"}[response.Values["chat"] == experiment.BoolValue(true)]
	}
	return values
}

func (o teamNode) wantChat(when, prefix, country, want string) {
	o.t.Helper()
	if len(want) == 1 {
		want = strings.Repeat(want, chatUsers)
	}
	if got := o.readChat(prefix, country); got != want {
		o.t.Errorf("%s, the users %s* from %s get %s, want %s", when, prefix, country, got, want)
	}
}

func TestFlags_stoppingAnExperimentDoesNotSpreadItsTreatment(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, `{"value":true}`)
	assigned := o.readChat("u", "DE")

	o.want(200, "ann", "POST"+chatExperiment+"/switch-off", "")
	o.wantChat("under the kill switch", "u", "DE", "-")
	o.wantChat("under the kill switch", "u", "FR", "-") // enrolled, although no longer eligible
	o.wantChat("under the kill switch", "new", "DE", "-")
	o.wantChat("under the kill switch", "new", "FR", "+")
	o.want(200, "web", "POST /ofrep/v1/evaluate/flags/chat", `{"context":{"targetingKey":"u1","country":"DE"}}`, `"value":false`, `"source":"control"`, "STATIC")
	o.want(200, "ann", "POST"+chatExperiment+"/switch-on", "")

	o.want(200, "ann", "POST"+chatExperiment+"/pause", "")
	o.wantChat("during a pause", "u", "DE", assigned)
	o.wantChat("during a pause", "new", "DE", "-")

	o.want(200, "ann", "PATCH"+chatExperiment, `{"treatments":[{"key":"off","control":true,"weight":1,"values":{"chat":false}},
		{"key":"on","weight":0,"emptied":true,"values":{"chat":true}}]}`)
	o.wantChat("after the withdrawal", "u", "DE", "-")

	o.want(200, "ann", "POST"+chatExperiment+"/stop", `{}`, "remove rule 1 or archive the experiment")
	o.wantChat("after the revert", "u", "DE", "-")
	o.wantChat("after the revert", "u", "FR", "-")
	o.wantChat("after the revert", "new", "FR", "+")
	o.want(200, "ann", "POST"+chatExperiment+"/archive", "")
	o.wantChat("after archiving", "u", "DE", "+")
}

func TestFlags_exclusionAboveAnExperimentWins(t *testing.T) {
	t.Parallel()
	const exclusion, position = `{"when":"segment('blocked')","value":false}`, `{"experiment":"chat_test"}`
	const blockedUser = `{"unit":{"type":"user","id":"u0"},"attributes":{"country":"DE"},"experiments":["chat_test"]}`
	o := newChatNode(t, exclusion)
	assigned := o.readChat("u", "DE")
	o.want(200, "vic", "GET /v1/flags/chat", "", `"leading_experiments":["chat_test"]`)

	o.want(200, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+exclusion+`,`+position+`]}`, position)
	o.wantChat("with the exclusion", "u", "DE", "-----"+assigned[5:])
	o.want(200, "web", "POST /v1/treatments", blockedUser, `"reason":"excluded"`, `"values":{"chat":false}`)
	o.want(200, "web", "POST /ofrep/v1/evaluate/flags/chat", `{"context":{"targetingKey":"u0","country":"DE"}}`, `"value":false`, `"rule":1`)
	if history := o.want(200, "ann", "GET /v1/units/user/u0", "", "chat_test"); strings.Contains(history, `"exposed_at":"`) {
		t.Errorf("an excluded user has an exposure: %s", history)
	}
	// An earlier Go client sends a position back in this form.
	o.want(200, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+exclusion+`,{"value":null,"percent":100,"experiment":"chat_test"}]}`, `"version":2`)
	o.want(422, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[{"experiment":"chat_test","percent":5}]}`, "set only the field experiment")
	o.want(422, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+position+`,`+position+`]}`, "more than one rule")

	o.want(200, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+position+`,`+exclusion+`]}`)
	o.wantChat("without the exclusion", "u", "DE", assigned)

	o.want(200, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[`+exclusion+`,`+position+`]}`)
	o.want(200, "ann", "POST"+chatExperiment+"/ship", `{"treatment":"on"}`)
	o.wantChat("after shipping", "u", "DE", "-----"+strings.Repeat("+", chatUsers-5))
	o.want(200, "ann", "POST"+chatExperiment+"/new-run 3", "")
	o.want(200, "web", "POST /v1/treatments", blockedUser, `"reason":"excluded"`)
}

func TestFlags_shippingAgainKeepsTheRule(t *testing.T) {
	t.Parallel()
	const ship, narrowed = "POST" + chatExperiment + "/ship", `country == 'DE' && !segment('blocked')`
	o := newChatNode(t, "")
	o.want(200, "ann", ship, `{"treatment":"on","percent":10}`)
	step := time.Now().AddDate(1, 0, 0).UTC().Format(time.RFC3339)
	o.want(200, "ann", "PUT /v1/flags/chat", fmt.Sprintf(`{"default":false,"rules":[
		{"when":%q,"value":true,"percent":0,"schedule":[{"at":%q,"percent":80}],"domain":"everyone","experiment":"chat_test"}]}`, narrowed, step))
	for _, tt := range []struct{ request, body, warning, rollout string }{
		{ship, `{"treatment":"on"}`, "keeps its rollout", "0 % (80 % from " + step + ")"},
		{ship, `{"treatment":"on","percent":50}`, "keeps its schedule", "50 % (80 % from " + step + ")"},
		{"PATCH" + chatExperiment + "?accept_bias=1", `{"eligible":"true"}`, "", "50 % (80 % from " + step + ")"},
		{ship, `{"treatment":"on","percent":20}`, "keeps its own condition", "20 %"},
		{ship, `{"treatment":"on","schedule":[{"at":"` + step + `","percent":80}]}`, "", "20 % (80 % from " + step + ")"},
		{ship, `{"treatment":"on","percent":100}`, "", "100 %"},
	} {
		o.want(200, "ann", tt.request, tt.body, tt.warning)
		rules := decodeJSON[experiment.FlagStatus](t, o.want(200, "vic", "GET /v1/flags/chat", "")).Rules
		if len(rules) != 1 || rules[0].When != narrowed || rules[0].DescribePercentages() != tt.rollout {
			t.Fatalf("after %s, the rules are %+v, want the narrowed rule at %s", tt.body, rules, tt.rollout)
		}
	}
}

func TestFlags_positionsWaitForAllNodes(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, `{"value":true}`)
	connectOlderNode(t, o.pool.Config().ConnConfig, "form 9, leases, audiences")
	o.want(422, "ann", "PUT /v1/flags/chat", `{"default":false,"rules":[{"value":true},{"experiment":"chat_test"}]}`, "upgrade every node first")
	o.want(200, "ann", "POST"+chatExperiment+"/stop", `{}`)
	o.want(200, "vic", "GET /v1/flags/chat", "", `"rules":[{"value":true,"percent":100}]`, `"version":1`)
}
