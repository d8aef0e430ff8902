package api_test

import (
	"strings"
	"testing"
)

func TestFlags_exclusionsWaitUnlessTheirValueIsApprovedAsSafe(t *testing.T) {
	t.Parallel()
	const approve, us, de = "POST /v1/flags/chat/approve", `{"when":"country == 'US'","value":false}`, `{"when":"country == 'DE'","value":false}`
	define := func(safe string, rules ...string) string {
		return `{"default":true,"safe_values":[` + safe + `],"rules":[` + strings.Join(rules, ",") + `]}`
	}
	o := newTeamNode(t)
	o.want(422, "ann", putChat, define(`"off"`), "safe_values")
	o.want(200, "ann", putChat, `{"default":true,"safe_values":[false],"approved_safe_values":[false]}`)
	o.guardEverything()

	// Nobody has approved the declaration yet.
	approval := o.propose(putChat, define("false", us))
	o.want(200, "bob", "GET /v1/flags/chat", "", `{"field":"approved_safe_values","to":"false"`)
	o.want(200, "bob", approve, approval, `"version":2`, `"approved_safe_values":[false]`)
	o.want(200, "ann", "POST /v1/flags/chat/switch-off", "")
	o.want(200, "ann", "POST /v1/flags/chat/switch-on", "") // The switch-on only restores the exclusion.
	o.want(200, "ann", putChat, define("false", us, de), `"version":5`)

	o.propose(putChat, define("false", de))
	o.propose(putChat, define("false,true", us, de))
	o.wantChat("while the proposals wait", "u", "US", "-")

	o.want(200, "ann", putChat, define("", us, de), `"version":6`)
	o.propose("POST /v1/flags/chat/restore", `{"version":5}`)
	o.propose(putChat, define("", us, de, `{"value":false}`))
}
