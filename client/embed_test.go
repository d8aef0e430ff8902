package client_test

import (
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestEmbed(t *testing.T) {
	t.Parallel()
	list, err := experiment.JSONValue([]string{"</script>"})
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]experiment.Value{"label": experiment.StringValue("<!--&"), "list": list}
	answer := client.Answer{Values: values, Treatments: []client.Treatment{
		{Experiment: "button", Treatment: "green", Reason: experiment.ReasonAssigned, Run: 2, Version: 3, Values: values},
		{Experiment: "secret", Reason: experiment.ReasonRuleFailed, Detail: "no such attribute"},
	}}
	const units = `{"unit":{"type":"user","id":"\u003c"},"units":[{"type":"company","id":"acme"}],"token":"signed",`
	for want, a := range map[string]client.Answer{
		units + `"treatments":[]}`: {},
		units + `"treatments":[{"experiment":"button","treatment":"green","reason":"assigned","run":2}],` +
			`"values":{"label":"\u003c!--\u0026","list":["\u003c/script\u003e"]}}`: answer,
	} {
		got, err := a.Embed("signed", client.Unit{Type: "user", ID: "<"}, client.Unit{Type: "company", ID: "acme"})
		if err != nil || string(got) != `<script type="application/json" id="xpd">`+want+`</script>` {
			t.Errorf("Embed() = %s, %v; want the options %s", got, err, want)
		}
	}
}
