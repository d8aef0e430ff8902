package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// The page makes the same requests as OpenFeature's web provider.
func TestPage_receivesChanges_inChromium(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.showPage(fmt.Sprintf(`<script type="module">
		const ask = async (query) => {
			const all = await (await fetch("%[1]s/ofrep/v1/evaluate/flags" + query, {
				method: "POST", headers: {Authorization: "Bearer %[2]s"}, body: '{"context": {"targetingKey": "ann"}}',
			})).json();
			window.button = all.flags.find((f) => f.key == "button").value ?? "default";
			return all;
		};
		window.stream = new EventSource(new URL((await ask("")).eventStreams[0].endpoint.requestUri, "%[1]s"));
		stream.onmessage = (e) => ask("?flagConfigEtag=" + JSON.parse(e.data).etag);
		</script>`, s.proxies[0].url, s.signToken("ann")))
	s.waitForJS(`[window.button, window.stream?.readyState]`, "green,1")
	s.want(server, "/v1/experiments/checkout_button/stop", "{}", 200, "")
	s.waitForJS(`button`, "default")
}

func TestChanges_refusesServerTokenInURL(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.want(server, "/ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"ann"}}`, 200, `{"flags":[]}`)
	if got, _ := send(t, s.Routes, http.MethodGet, "/ofrep/v1/changes?token="+server, ""); !strings.HasPrefix(got, "403 ") {
		t.Errorf("with the token in the URL: %s", got)
	}
}
