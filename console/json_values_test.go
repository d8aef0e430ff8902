package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestFlags_jsonValues(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.get("/console/new-flag")
	form := url.Values{"do": {"save"}, "key": {"menu"}, "type": {"json"}, "default": {"{\r\n  'id': 1\r\n}"}}
	checkPageShows(t, s.submitForm("/console/new-flag", form).Body.String(), "Is not valid JSON", "in line 2")
	form.Set("default", "{\r\n  \"Title\": \"</textarea>\", \"id\": 12345678901234567890\r\n}")
	if w := s.submitForm("/console/new-flag", form); w.Code != http.StatusSeeOther {
		t.Fatalf("saving a JSON flag gave %d: %s", w.Code, w.Body)
	}
	checkContains(t, s.get("/console/flags/menu").Body.String(), "&#34;&lt;/textarea&gt;&#34;,\n  &#34;id&#34;: 12345678901234567890\n}</textarea>")
}

func TestDomains_jsonValues(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	const page = "/console/domains/everyone"
	submit := func(values string) string {
		return s.resubmitForm(page, s.get(page), url.Values{"do": {"save"}, "values": {values}}).Body.String()
	}
	checkPageShows(t, submit("menu: {\r\n  \"a\": 1,\r\n}\r\nlabel: x"), "Is not valid JSON", "in line 3")
	checkPageShows(t, submit("menu: {a: 1}"), "keys and strings need double quotes")
	body := submit("menu: {\r\n  \"a\": [1, 2]\r\n}\r\nlabel: [sale]\r\ngreeting: {name}\r\ntext: \"[1, 2]\"")
	domains, err := s.api.Targets().Domains(t.Context())
	testkit.NoError(t, err)
	values := domains[0].Values
	if values["menu"].Literal() != `{"a":[1,2]}` || values["label"] != experiment.StringValue("[sale]") ||
		values["greeting"] != experiment.StringValue("{name}") || values["text"] != experiment.StringValue("[1, 2]") {
		t.Errorf("the stored values are %v after %s", values, body)
	}
}
