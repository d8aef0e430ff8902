package api_test

import (
	"fmt"
	"strings"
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
