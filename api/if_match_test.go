package api_test

import "testing"

func TestIfMatch_guardsDeletionsAndSwitchOn(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	o.want(200, "ann", "POST /v1/flags/f/switch-off 7", "", `"version":2`)
	o.want(200, "ann", "POST /v1/flags/f/switch-on 2", "", `"version":3`)
	o.want(200, "ann", "POST /v1/flags/f/switch-on 2", "", `"version":3`) // a retry
	o.want(200, "bob", "POST /v1/flags/f/switch-off 1", "", `"version":4`)
	o.want(412, "ann", "POST /v1/flags/f/switch-on 2", "")
	o.want(412, "ann", "DELETE /v1/flags/f 2", "")
	o.want(200, "vic", "GET /v1/flags/f", "", `"switched_off":true`)
	o.want(204, "ann", "DELETE /v1/flags/f 4", "")

	o.want(200, "ann", "PUT /v1/segments/vip", `{}`)
	o.want(200, "bob", "PUT /v1/segments/vip/units?type=user", "u1\n")
	o.want(412, "ann", "DELETE /v1/segments/vip 1", "")
	o.want(204, "ann", "DELETE /v1/segments/vip 2", "")
}

func TestIfMatch_neverRefusesTheKillSwitchOfAnExperiment(t *testing.T) {
	t.Parallel()
	o := newChatNode(t, "")
	o.want(200, "bob", "PATCH"+chatExperiment, `{"description":"Edited in the meantime"}`)
	o.want(200, "ann", "POST"+chatExperiment+"/switch-off 1", "", `"switched_off":true`)
	o.want(412, "ann", "POST"+chatExperiment+"/switch-on 3", "")
}
