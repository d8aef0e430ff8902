package api_test

import "testing"

func TestPutDomain_warnsAboutRemovedSettings(t *testing.T) {
	t.Parallel()
	const put = "PUT /v1/domains/everyone"
	o := newTeamNode(t)
	o.want(200, "boss", put, `{"second_person":true,"holdout":500,"withhold_shipped":true,"values":{"theme":"autumn"}}`)
	for _, query := range []string{"?dry_run=1", ""} {
		o.want(200, "boss", put+query, `{"description":"All users"}`, `"second_person: `, `"holdout: `, `"withhold_shipped: `, `"values: `)
	}
}

func TestPutFlag_warnsAboutAScheduleThatStartsOff(t *testing.T) {
	t.Parallel()
	newTeamNode(t).want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"value":true,"schedule":[{"at":"2099-03-01T09:00:00Z","percent":0}]}]}`,
		"rule 1 is already off")
}
