package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestFlagsAndExperiments_linkToEachOther(t *testing.T) {
	t.Parallel()
	const form, page = "/console/new-experiment?flag=chat", "/console/experiments/trial"
	s := newShop(t)
	s.putChat(t, newBoolRule(`country == "US"`, false))
	checkShows(t, s.get("/console/new-experiment"), "Feature flag to test", "<option>chat</option>")
	checkShows(t, s.get(form), "<option selected>chat</option>")
	checkSaved(t, s.resubmitForm(form, s.get(form), url.Values{"do": {"save"}, "name": {"Trial"}}))
	s.applySteps(t, "trial", client.Start)
	for _, tab := range []string{"", "?tab=health", "?tab=setup", "/history", "/breakdown"} {
		checkShows(t, s.get(page+tab), `Flag: <a href="`+chatPage+`">`)
	}
	checkShows(t, s.get(chatPage), `href="`+page+`"`, `href="/console/setup?flag=chat"`)
	checkShows(t, s.get("/console/setup?flag=chat&sdk=browser"), `xpd.value("chat", false)`, `xpd.expose("trial", button)`)
}

// Every snippet for a flag runs as the page shows it, and gets a value of each type.
func TestSetup_flagSnippetsRun(t *testing.T) {
	t.Parallel()
	testFlagSnippets(t, "go", "python", "node", "openfeature", "http")
}

func TestSetup_flagSnippetsRun_inChromium(t *testing.T) {
	t.Parallel()
	testFlagSnippets(t, "browser")
}

func testFlagSnippets(t *testing.T, sdks ...string) {
	t.Helper()
	api := newService(t)
	b := newBrowser(t, api)
	server := httptest.NewServer(b.h)
	defer server.Close()
	for _, tt := range []struct{ key, fallback, value, want string }{
		{"boolean", `false`, `true`, "true"},
		{"string", `"it's \"</script>\""`, `"served"`, "served"},
		{"number", `1`, `2.5`, "2.5"},
		{"json", `["a"]`, `["served"]`, "served"},
	} {
		d := experiment.FlagDefinition{Key: tt.key, UnitType: "company", Rules: []experiment.FlagRule{{When: `plan == "example"`}}}
		testkit.NoError(t, d.Default.UnmarshalJSON([]byte(tt.fallback)))
		testkit.NoError(t, d.Rules[0].Value.UnmarshalJSON([]byte(tt.value)))
		_, err := api.store.Flags().Put(t.Context(), d, 0)
		testkit.NoError(t, err)
		code := extractSnippet(b.get(server.URL+"/console/setup?sdk=browser&flag="+tt.key).Body.String(), "code")
		api.HandleFunc("GET /example/"+tt.key, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<!doctype html>"+code) })
		for _, sdk := range sdks {
			var output string
			// On a busy machine, an SDK can reach its default timeout of one second and correctly show the fallback.
			for attempt := 0; attempt < 8 && !strings.Contains(output, tt.want); attempt++ {
				if sdk == "browser" {
					output = clickSnippet(t.Context(), t, server.URL+"/example/"+tt.key)
				} else {
					output = strings.ToLower(runSnippet(t.Context(), t, b.get(server.URL+"/console/setup?flag="+tt.key+"&sdk="+sdk).Body.String(), ""))
				}
			}
			if !strings.Contains(output, tt.want) {
				t.Errorf("the %s snippet for the %s flag prints %q, want %s", sdk, tt.key, output, tt.want)
			}
		}
	}
}
