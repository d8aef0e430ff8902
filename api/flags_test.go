package api_test

import (
	"strings"
	"testing"
)

func (o teamNode) wantFlag(key string, texts ...string) {
	o.t.Helper()
	o.want(200, "web", "POST /v1/treatments", `{"unit":{"type":"user","id":"u1"},"attributes":{"country":"DE"},"flags":["`+key+`"]}`, texts...)
}

func TestFlags_refusalsNameTheField(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	for body, field := range map[string]string{
		`{}`:                                   "default",
		`{"type":"boolean","default":"false"}`: "default",
		`{"type":"date","default":1}`:          "type",
		`{"default":1,"rules":[{"value":1},{"value":"2"}]}`:                              "rules[1].value",
		`{"default":1,"rules":[{"value":1,"when":"country = 'DE'"}]}`:                    "rules[0].when",
		`{"default":1,"rules":[{"value":1,"when":"segment('typo')"}]}`:                   "rules[0].when",
		`{"default":1,"rules":[{"value":1,"percent":101}]}`:                              "rules[0].percent",
		`{"default":1,"rules":[{"value":1,"percent":null}]}`:                             "rules[0].percent",
		`{"default":1,"rules":[{"value":1,"schedule":[{"at":"2030-01-01T00:00:00Z"}]}]}`: "rules[0].schedule[0].percent",
		`{"default":1,"rules":[{"value":1,"domain":"typo"}]}`:                            "rules[0].domain",
		`{"default":1,"rules":[{"value":1,"schedule":[{"percent":100}]}]}`:               "rules[0].schedule[0].at",
	} {
		o.want(422, "ann", "PUT /v1/flags/f", body, `"field":"`+field+`"`)
	}
	o.createDraft("ann", "dearer", "", "", "")
	o.want(422, "ann", "PUT /v1/flags/dearer", `{"default":1}`, "is the key of an experiment")
	o.want(422, "ann", "PUT /v1/flags/price", `{"default":true}`, "must be a boolean")
	o.want(422, "ann", "PUT /v1/flags/price", `{"default":0,"unit_type":"company"}`, "has the unit type")
	o.want(200, "ann", "PUT /v1/flags/price?dry_run=1", `{"default":0}`)
	o.want(404, "ann", "GET /v1/flags/price/versions", "")
	stored := o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`)
	o.want(200, "ann", "PUT /v1/flags/price 1", stored, `"version":1`)
	o.want(412, "ann", "PUT /v1/flags/price 2", `{"default":3}`)
	o.want(422, "ann", "PUT /v1/flags/price", `{"default":"0"}`, `"field":"type"`)
	o.want(422, "ann", "PUT /v1/domains/everyone", `{"values":{"price":"1"}}`, `"field":"values.price"`)
	o.want(422, "ann", "PUT /v1/experiments/dearer 1", strings.Replace(definitionOf("dearer", "", ""), `"price":1`, `"price":true`, 1), "treatments[1].values.price")
	o.want(201, "ann", "POST /v1/layers", `{"key":"price","unit_type":"user"}`)
	o.want(422, "ann", "POST /v1/experiments", definitionOf("price", "", ""), "is the key of a flag")
}

func TestFlags_shippedRuleFollowsItsExperiment(t *testing.T) {
	t.Parallel()
	const e = "POST /v1/experiments/dearer/"
	o := newTeamNode(t)
	o.createDraft("ann", "dearer", "", "", `"eligible":"country == 'DE'",`)
	o.want(200, "ann", e+"start", "")
	o.want(422, "ann", e+"ship", `{"treatment":"new","percent":5}`, "sets no flag")
	o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`)
	o.want(422, "ann", e+"ship", `{"treatment":"new","percent":null}`, `"field":"percent"`)
	for _, step := range []struct{ request, body, price string }{
		{e + "ship 2", `{"treatment":"new","percent":0}`, "0"},
		{e + "ship 2", `{"treatment":"new","percent":0}`, "0"}, // a retry
		{e + "stop", `{"ship":"new"}`, "0"},                    // does not undo a rollback
		{e + "ship", `{"treatment":"new"}`, "0"},
		{e + "ship", `{"treatment":"new","percent":100}`, "1"},
		{e + "switch-off", "", "0"},
		{e + "switch-on", "", "1"},
		{"POST /v1/flags/price/switch-off", "", "0"},
		{"POST /v1/flags/price/switch-on", "", "1"},
		{e + "stop", `{}`, "0"},
		{e + "stop", `{"ship":"new"}`, "1"},
		{"PATCH /v1/experiments/dearer?accept_bias=1", `{"eligible":"country == 'FR'"}`, "0"},
		{"PATCH /v1/experiments/dearer?accept_bias=1", `{"eligible":"country != 'FR'"}`, "1"},
	} {
		o.want(200, "ann", step.request, step.body)
		for _, selection := range []string{``, `,"flags":["price"]`, `,"experiments":["dearer"]`} {
			body := o.want(200, "web", "POST /v1/treatments", `{"unit":{"type":"user","id":"u1"},"attributes":{"country":"DE"}`+selection+`}`)
			if !strings.Contains(body, `],"values":{"price":`+step.price) || strings.Contains(body, "shipped") != (step.price == "1") {
				t.Fatalf("after %s %s, want the price %s, got %s", step.request, step.body, step.price, body)
			}
		}
	}
	o.want(200, "ann", "PUT /v1/experiments/dearer/testers/user/u2", `{"treatment":"new"}`)
	o.want(200, "web", "POST /ofrep/v1/evaluate/flags/price", `{"context":{"targetingKey":"u2"}}`, `"value":1`, `"reason":"forced"`)
	o.want(200, "ann", "PUT /v1/flags/price?dry_run=1", `{"default":0}`, "units may lose that treatment")
	o.want(422, "ann", "DELETE /v1/flags/price?force=1", "", "archive the experiments first")
	o.want(200, "ann", e+"archive", "")
	o.wantFlag("price", `"value":1`)
}

func TestFlags_approvals(t *testing.T) {
	t.Parallel()
	const put, approve, rollout = "PUT /v1/flags/f", "POST /v1/flags/f/approve", `{"default":false,"rules":[{"value":true}]}`
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"second_person":true}`)
	o.want(200, "bob", put, rollout, `"version":0`, `"id":1`, "requires approval")
	o.wantFlag("f", "unknown_flag")
	o.want(409, "bob-laptop", approve, `{"proposal":1}`, "your own proposal")
	o.want(403, "olga", approve, `{"proposal":1}`)
	o.want(200, "ann", approve, `{"proposal":1}`, `"version":1`)
	o.want(200, "ann", approve, `{"proposal":1}`, `"version":1`)
	o.want(200, "vic", "GET /v1/flags/f/versions", "", "bob, approved by ann")
	o.wantFlag("f", `"value":true`)

	o.want(200, "bob", put, `{"default":true}`, `"id":`)
	o.want(200, "bob", "POST /v1/flags/f/switch-off", "", `"proposal":{"id":3`)
	o.want(200, "bob", put, `{"default":false,"rules":[{"value":true,"percent":0}]}`, `"version":3`, `"switched_off":true`)
	o.want(409, "ann", approve, `{"proposal":3}`, "no pending proposal")
	o.want(200, "bob", put, rollout, `"version":3`, `"proposal"`)
	o.want(200, "bob", "POST /v1/flags/f/switch-on", "")
	o.wantFlag("f", `"value":false`)
	o.want(204, "ann", "DELETE /v1/flags/f/proposal", "")
	o.want(409, "ann", approve, `{"proposal":4}`, "no pending proposal")
	o.want(403, "ann", "DELETE /v1/flags/f?force=1", "", "admin")
	o.want(204, "boss", "DELETE /v1/flags/f?force=1", "")
}

func TestFlags_cannotOverrideGuardedOrForeignValues(t *testing.T) {
	t.Parallel()
	o := newGuardedNode(t)
	o.want(403, "olga", "PUT /v1/flags/price", `{"default":0,"owner":"Team A"}`)
	o.want(403, "olga", "PUT /v1/flags/mine", `{"default":0}`)
	o.want(200, "olga", "PUT /v1/flags/mine", `{"default":0,"owner":"Team A"}`, `"version":1`)
	o.want(200, "ann", "PUT /v1/flags/fee", `{"default":0}`, `"version":0`)
	o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`, `"version":0`)
}

func TestFlags_segmentsAndUnitTypes(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/beta", `{}`)
	o.want(200, "ann", "PUT /v1/segments/beta/units?type=company", "acme\n")
	o.want(200, "ann", "PUT /v1/flags/seats", `{"default":5,"unit_type":"company","rules":[{"when":"segment('beta')","value":50}]}`)
	o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`)
	o.createDraft("ann", "dearer", "", "", "")
	o.wantFlag("seats", `{"flag":"seats","source":"wrong_unit_type"`)
	const user = `{"unit":{"type":"user","id":"u1"},"units":[{"type":"company","id":"acme"}],"flags":["*"]}`
	o.want(200, "web", "POST /v1/treatments?strict=1", user, `"values":{"price":0,"seats":50}`, `"value":50`)
	o.want(200, "web", "POST /ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"u1","company":"acme"}}`, `"value":50`, `"value":0`)
	o.want(200, "ann", "POST /v1/explain/flags", user, "segment('beta') is true")
	await(t, "the evaluation is recorded", func() bool { return strings.Contains(o.want(200, "vic", "GET /v1/flags/seats", ""), "evaluated_at") })
	if body := o.want(200, "vic", "GET /v1/flags/price", ""); strings.Contains(body, "evaluated_at") {
		t.Errorf("a request for all flags counts as use: %s", body)
	}

	o.want(422, "ann", "DELETE /v1/segments/beta", "", "the flag seats")
	o.want(422, "ann", "DELETE /v1/flags/seats", "", "an application evaluated")
	o.want(204, "ann", "DELETE /v1/flags/seats?force=1", "")
	o.want(204, "ann", "DELETE /v1/segments/beta", "")
	o.want(200, "ann", "PUT /v1/segments/beta", `{}`, `"version":3`, `"listed":0`)
	o.want(200, "ann", "PUT /v1/flags/seats", `{"default":"many"}`, `"version":2`)
}
