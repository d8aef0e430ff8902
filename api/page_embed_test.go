package api_test

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// testEmbeddedResponse embeds a plain response of the API, and records the page's requests. The node is an older release.
func testEmbeddedResponse(s *site) {
	response := s.sendRequest(server, "/v1/treatments", `{"unit":{"type":"user","id":"kim"},"units":[{"type":"company","id":"acme"}]}`).Body.String()
	s.showPage(fmt.Sprintf(`<script type="application/json" id="xpd">%s</script><script type="module">
		import { connect } from "%s/xpd.js";
		window.log = [];
		window.fetch = async (url, request) => {
			const { unit, runs } = JSON.parse(request.body);
			log.push([url.split("/").pop(), unit.type, ...Object.keys(runs || {})].join(" "));
			return runs ? Response.json({ field: "runs" }, { status: 400 }) : Response.json({});
		};
		const options = { storage: null, timeout: 45e3, onError: (e) => log.push(e.split(":")[0]) };
		await connect({ ...options, unit: { type: "company", id: "kim" } }).ready;
		window.xpd = await connect({ ...options, previews: ["token"] }).ready;
		xpd.expose("checkout_button");
		</script>`, response, s.proxies[0].url))
	s.waitForJS(`!!window.xpd?.track`, "true")
	s.flushQueue()
	s.wantEqual("requests and warnings", s.evalJS(`log`), strings.Join([]string{
		"treatments company", "the preview is ignored",
		"exposures user checkout_button", "exposures user", "exposures company checkout_button", "exposures company",
	}, ","))
}

// The page's own flags and experiments add to the embedded results, which stay as the server rendered them.
func testNamesBeyondEmbedded(s *site) {
	admin := testkit.Must(client.NewWith([]string{s.proxies[0].url}, client.Options{Token: server}))(s.t)
	testkit.Must(admin.Flags().Put(s.t.Context(), experiment.FlagDefinition{Key: "live", Default: experiment.BoolValue(true)}, 0))(s.t)
	s.waitForValue("the node serves the flag", "true", func() string {
		return fmt.Sprint(strings.Contains(s.sendRequest(server, "/v1/treatments", `{"unit":{"type":"user","id":"lee"},"flags":["live"]}`).Body.String(), "true"))
	})
	for _, page := range []struct{ option, value, want, requests string }{
		{"flags", "live", "true,,red,", "1"},
		{"flags", "*", "true,,red,", "1"},
		{"experiments", "checkout_button", "green,red,", "1"},
		{"flags", "button", "false,,red,", "0"},
	} {
		before := s.requestCount()
		s.visitAs("lee", map[string]any{"treatments": []any{}, "values": map[string]any{"button": "red"}, page.option: []string{page.value}})
		got := s.evalJS(`[xpd.value("live", false), xpd.treatment("checkout_button"), xpd.value("button", "blue"), warnings]`)
		if !strings.HasSuffix(got, page.want) {
			s.t.Errorf("the page with the %s %s has %q, want %q at the end", page.option, page.value, got, page.want)
		}
		s.wantEqual("requests for "+page.value, fmt.Sprint(s.requestCount()-before), page.requests)
	}
	s.visitAs("lee", map[string]any{"treatments": []any{}, "attributes": map[string]any{"country": "DE"}})
	s.wantEqual("warnings", s.evalJS(`warnings`), "the attributes are ignored: pass attributes in the server's request")
}

func testCamelCaseFields(s *site) {
	const id = "0b6f1c52-8f0e-4c55-9d53-0c6f4a1d7e11"
	s.visitAs("max", nil)
	s.evalJS(`xpd.track("purchase", {itemsTotal: 1999, currency: "EUR", orderId: 17, occurredAt: new Date(), eventId: "` + id + `"})`)
	s.flushQueue()
	s.wantEqual("warnings", s.evalJS(`warnings`), "")
	var got []string
	for _, e := range testkit.Must(s.Store.UnitHistory(s.t.Context(), experiment.Unit{Type: "user", ID: "max"}))(s.t).Events {
		got = append(got, fmt.Sprint(e.ID, " ", e.Order))
	}
	s.wantEqual("the stored purchase", strings.Join(got, ","), id+" 17")
}
