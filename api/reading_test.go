package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// send makes a request and returns the status and body as one string, and the response headers. The headers argument
// alternates names and values.
func send(t *testing.T, h http.Handler, method, path, body string, headers ...string) (string, http.Header) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body), w.Header()
}

func (s testNode) put(path, body string, headers ...string) string {
	s.t.Helper()
	got, _ := send(s.t, s.Routes, http.MethodPut, path, body, append(headers, "Authorization", "Bearer "+server, "Content-Type", "application/json")...)
	return got
}

// TestReading checks how the API parses unusual input. The subtests share one node, and each subtest uses its own
// units.
func TestReading(t *testing.T) { //nolint:tparallel // the subtests share the node's rate limits
	t.Parallel()
	s := newTestNode(t)
	s.startExperiment("button", "user")
	for name, test := range map[string]func(testNode){ //nolint:paralleltest // see above
		"visitors without an id": testPlaceholderUnitIDs, "properties": testInvalidProperties, "attributes": testInvalidAttributes,
		"orders without an id": testPlaceholderOrderIDs, "whole numbers": testWholeNumbers, "weak ETags": testWeakETags, "beacons": testBeacons, "crawlers": testCrawlers,
	} {
		t.Run(name, func(t *testing.T) {
			s := s
			s.t = t
			test(s)
		})
	}
}

// sendToAllEndpoints sends the unit ID to every endpoint that stores data about a unit, and returns the response
// bodies.
func (s testNode) sendToAllEndpoints(n int, id string) map[string]string {
	unit, part := fmt.Sprintf(`"unit":{"type":"user","id":%q}`, id), "/part?unit_type=user&part=1&import="
	answers := map[string]string{"a list": s.put("/v1/segments/people/units?type=user", id+"\n")}
	for path, body := range map[string]string{
		"/v1/treatments":                  `{` + unit + `}`,
		"/v1/treatments/batch":            `{"requests":[{` + unit + `}]}`,
		"/v1/exposures":                   `{` + unit + `,"experiments":["button"]}`,
		"/v1/events":                      events(event(n, id, view)),
		"/v1/aliases":                     fmt.Sprintf(`{"from":{"type":"user","id":%q},"to":{"type":"user","id":"ann"}}`, id),
		"/ofrep/v1/evaluate/flags":        fmt.Sprintf(`{"context":{"targetingKey":%q}}`, id),
		"/ofrep/v1/evaluate/flags/button": fmt.Sprintf(`{"context":{"targetingKey":"ann","user":%q}}`, id),
		"/v1/import/assignments":          fmt.Sprintf(`{"experiment":"button","unit_type":"user","rows":[{"unit":%q,"treatment":"green"}]}`, id),
		"/v1/import/events":               fmt.Sprintf(`{"unit_type":"user","rows":[{"id":%q,"unit":%q,"type":"view"}]}`, eventID(n+1), id),

		"/v1/import/assignments" + part + eventID(n) + "&experiment=button": id + "\tgreen\t\n",
		"/v1/import/events" + part + eventID(n+1):                           id + "\t" + eventID(n+2) + "\tview\t\t\t\t\t\t\n",
	} {
		answers[path] = s.sendRequest(server, path, body).Body.String()
	}
	return answers
}

func testPlaceholderUnitIDs(s testNode) {
	const warning = "is a placeholder for a missing ID"
	s.put("/v1/segments/people", `{}`)
	for i, id := range []string{"undefined", "null", "[object Object]", "None", "anonymous", "0"} {
		for endpoint, answer := range s.sendToAllEndpoints(100+10*i, id) {
			if !strings.Contains(answer, warning) {
				s.t.Errorf("%s accepts %s without a warning: %.300s", endpoint, id, answer)
			}
		}
	}
	s.wantStored(`SELECT id FROM unit WHERE id IN ('undefined', 'null', '[object Object]', 'None', 'anonymous', '0') ORDER BY id`, "(0) (anonymous)")
	s.want(server, "/v1/treatments?strict=1", `{"unit":{"type":"user","id":"anonymous"}}`, 422, warning)
	s.want(server, "/v1/exposures?strict=1", `{"unit":{"type":"user","id":"anonymous"},"experiments":["button"]}`, 422, warning)
	s.want(server, "/v1/events?strict=1", events(event(199, "anonymous", view)), 422, warning)
	// A placeholder unit that an earlier release stored can still be inspected and excluded from reports.
	s.want(server, "/v1/units/user/undefined", "", 200, "")
	if got := s.put("/v1/units/user/undefined/exclusion", `{"reason":"no id"}`); !strings.HasPrefix(got, "200") {
		s.t.Errorf("exclusion = %s", got)
	}
}

func testInvalidProperties(s testNode) {
	properties := `{"device":"mobile","address":"` + strings.Repeat("a", 257) + `","cart":{"items":2},"cart size":2}`
	rest := `"type":"purchase","items_total":1999,"currency":"EUR","properties":` + properties
	s.want(server, "/v1/events?strict=1", events(event(200, "pia", rest)), 422, "events[0].properties.")
	for path, body := range map[string]string{
		"/v1/events":        events(event(201, "pia", rest)),
		"/v1/import/events": fmt.Sprintf(`{"unit_type":"user","rows":[{"id":%q,"unit":"pia",%s}]}`, eventID(202), rest),
		"/v1/import/events/part?unit_type=user&part=1&import=" + eventID(203): "pia\t" + eventID(203) + "\tpurchase\t\t\t1999\t\teur\t\t" + properties,
	} {
		s.want(server, path, body, 200, "properties.address: is ignored: must be at most 256 bytes")
	}
	if got := s.sendRequest(server, "/v1/units/user/pia", "").Body.String(); strings.Count(got, `"properties":{"device":"mobile"}`) != 3 {
		s.t.Errorf("the unit's history is %s, want three purchases with their device", got)
	}
}

// A placeholder order ID such as "undefined" is ignored, so that unrelated orders are not treated as one order.
func testPlaceholderOrderIDs(s testNode) {
	const rest = `"type":"purchase","items_total":1999,"currency":"EUR","order_id":`
	s.want(server, "/v1/events", events(event(210, "ole", rest+`"undefined"`)), 200, "order_id: is ignored")
	s.want(server, "/v1/import/events", fmt.Sprintf(`{"unit_type":"user","rows":[{"id":%q,"unit":"ole",%s"null"}]}`, eventID(211), rest), 200, "order_id: is ignored")
	s.want(server, "/v1/events", events(event(212, "ole", rest+`1234`)), 200, `"accepted"`)
	if got := s.sendRequest(server, "/v1/units/user/ole", "").Body.String(); strings.Count(got, "order_id") != 1 || !strings.Contains(got, `"order_id":"1234"`) {
		s.t.Errorf("the unit's history is %s, want one order id, 1234", got)
	}
}

func testInvalidAttributes(s testNode) {
	const request = `{"unit":{"type":"user","id":"ada"},"attributes":{"country":"DE","cart":{"items":2}},"experiments":["button"]}`
	s.want(server, "/v1/treatments", request, 200, `"treatment":"green"`)
	s.want(server, "/v1/treatments", request, 200, "attributes.cart: is ignored")
	s.want(server, "/v1/treatments?strict=1", request, 422, "attributes.cart")
	s.want(server, "/ofrep/v1/evaluate/flags/button", `{"context":{"targetingKey":"ada","cart":{"items":2}}}`, 200, `"value":"green"`)
}

func testWholeNumbers(s testNode) {
	s.want(server, "/v1/events", events(event(300, "py", `"type":"purchase","currency":"EUR","items_total":1999.0,"discounts":2e2`)), 200, `"accepted":1`)
	s.want(server, "/v1/units/user/py", "", 200, `"items_total":1999,"discounts":200`)
	s.want(server, "/v1/events", events(event(301, "py", `"type":"purchase","currency":"EUR","items_total":19.99`)), 200, `"field":"events[0].items_total"`)
}

func testWeakETags(s testNode) {
	s.put("/v1/segments/tagged", `{}`)
	for _, want := range []string{"200", "412"} {
		if got := s.put("/v1/segments/tagged", `{"description":"`+want+`"}`, "If-Match", `W/"1"`); !strings.HasPrefix(got, want) {
			s.t.Errorf("a change with the weak ETag of version 1 = %s, want %s", got, want)
		}
	}
}

// navigator.sendBeacon sends text/plain and cannot set headers, so the token is in the URL.
func testBeacons(s testNode) {
	for i, tt := range []struct{ token, origin, want string }{
		{s.signToken("bea"), "https://shop.example", `200 {"accepted":1`},
		{public, "https://shop.example", `200 {"accepted":1`},
		{s.signToken("bob"), "https://shop.example", `200 {"accepted":0`},
		{server, "https://shop.example", "403"}, // A server token is refused, because URLs end up in logs.
		{"", "https://shop.example", "401"},
		{public, "", "415"},
	} {
		got, _ := send(s.t, s.Routes, http.MethodPost, "/v1/events?token="+url.QueryEscape(tt.token), events(event(400+i, "bea", view)),
			"Content-Type", "text/plain;charset=UTF-8", "Origin", tt.origin)
		if !strings.HasPrefix(got, tt.want) {
			s.t.Errorf("beacon %d = %s, want %s", i, got, tt.want)
		}
	}
}

// testCrawlers checks the crawler segment that docs/experiments/targeting.md recommends.
func testCrawlers(s testNode) {
	page, err := os.ReadFile("../docs/experiments/targeting.md")
	testkit.NoError(s.t, err)
	segment := regexp.MustCompile(`segments/crawlers --json '([^']*)'`).FindSubmatch(page)
	if segment == nil {
		s.t.Fatal("docs/experiments/targeting.md has no segment of crawlers")
	}
	s.put("/v1/segments/crawlers", string(segment[1]))
	s.want(server, "/v1/layers", `{"key":"people","unit_type":"user"}`, 201, "")
	s.want(server, "/v1/experiments", `{"key":"people","layer":"people","slots":[{"from":0,"to":10000}],"eligible":"!segment(\"crawlers\")",
		"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":1}]}`, 201, "")
	s.want(server, "/v1/experiments/people/start", " ", 200, "")
	for agent, want := range map[string]string{
		"Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)":   "not_eligible",
		"Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko; compatible; GPTBot/1.2)": "not_eligible",
		"Mozilla/5.0 (compatible; Baiduspider/2.0)":                                  "not_eligible",
		"AdsBot-Google":           "not_eligible",
		"facebookexternalhit/1.1": "not_eligible",
		"Mozilla/5.0 (compatible; Google-InspectionTool/1.0;)": "not_eligible",
		"Slackbot 1.0 (+https://api.slack.com/robots)":         "not_eligible",
		"ELB-HealthChecker/2.0":                                "not_eligible",
		"Instagram 300.0 Android (29/10; CUBOT; X30; de_DE)":   "assigned",
		"python-requests/2.32.3":                               "not_eligible",
		"":                                                     "not_eligible",
		"Mozilla/5.0 (Linux; Android 10; CUBOT X30) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0 Mobile Safari/537.36": "assigned",
		"Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0" + strings.Repeat(" x", 450):                  "assigned",
	} {
		s.want(server, "/v1/treatments", fmt.Sprintf(`{"unit":{"type":"user","id":"c%s"},"attributes":{"user_agent":%q},"experiments":["people"]}`,
			strconv.Itoa(len(agent)), agent), 200, `"reason":"`+want)
	}
}

// Tracing libraries add their headers to every request that a page makes.
func TestPreflight_allowsTracingHeaders(t *testing.T) {
	t.Parallel()
	const origin = "https://shop.example"
	node := apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) {
		o.Guard = access.New(access.Options{Origins: []string{origin}, Logger: o.Logger, Registry: o.Registry})
	})
	for from, want := range map[string]string{origin: origin, "https://other.example": ""} {
		_, h := send(t, node.Routes, http.MethodOptions, "/v1/treatments", "", "Origin", from, "Access-Control-Request-Method", "POST",
			"Access-Control-Request-Headers", "authorization,baggage,content-type,sentry-trace,traceparent,tracestate")
		if h.Get("Access-Control-Allow-Origin") != want || want != "" && !strings.Contains(strings.ToLower(h.Get("Access-Control-Allow-Headers")), "traceparent") {
			t.Errorf("preflight from %s = %v", from, h)
		}
	}
	// On a node without tokens, the origin check rejects beacons from other sites.
	for from, want := range map[string]string{origin: "200", "https://other.example": "403"} {
		got, _ := send(t, node.Routes, http.MethodPost, "/v1/events", events(event(1, "bea", view)), "Content-Type", "text/plain", "Origin", from)
		if !strings.HasPrefix(got, want) {
			t.Errorf("a beacon from %s = %s, want %s", from, got, want)
		}
	}
}
