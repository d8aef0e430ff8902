package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// The page does what OpenFeature's web provider does.
func TestPage_receivesChanges_inChromium(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.show(fmt.Sprintf(`<script type="module">
		const ask = async (query) => {
			const all = await (await fetch("%[1]s/ofrep/v1/evaluate/flags" + query, {
				method: "POST", headers: {Authorization: "Bearer %[2]s"}, body: '{"context": {"targetingKey": "ann"}}',
			})).json();
			window.button = all.flags.find((f) => f.key == "button").value ?? "default";
			return all;
		};
		window.stream = new EventSource(new URL((await ask("")).eventStreams[0].endpoint.requestUri, "%[1]s"));
		stream.onmessage = (e) => ask("?flagConfigEtag=" + JSON.parse(e.data).etag);
		</script>`, s.doors[0].url, s.sign("ann")))
	s.until(`[window.button, window.stream?.readyState]`, "green,1")
	s.want(server, "/v1/experiments/checkout_button/stop", "{}", 200, "")
	s.until(`button`, "default")
}

func TestChanges_refusesServerTokenInURL(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.want(server, "/ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"ann"}}`, 200, `{"flags":[]}`)
	if got, _ := send(t, s.Routes, http.MethodGet, "/ofrep/v1/changes?token="+server, ""); !strings.HasPrefix(got, "403 ") {
		t.Errorf("with the token in the address: %s", got)
	}
}
