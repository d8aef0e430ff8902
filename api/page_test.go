package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestScript_isSmall(t *testing.T) {
	t.Parallel()
	h := newTestNode(t).Routes
	got, header := send(t, h, http.MethodGet, "/xpd.js", "", "Accept-Encoding", "gzip")
	if !strings.HasPrefix(got, "200 ") || header.Get("Content-Encoding") != "gzip" || len(got) > 5000 {
		t.Errorf("GET /xpd.js = %.3s with %d bytes and %v, want less than 5 kB compressed", got, len(got), header)
	}
	if got, _ := send(t, h, http.MethodGet, "/xpd.js", "", "If-None-Match", header.Get("ETag")); got != "304 " {
		t.Errorf("GET /xpd.js with its ETag = %.30s", got)
	}
}

// nodeProxy is one address of the service. While hangs is set, the proxy accepts API requests but never responds.
type nodeProxy struct {
	url               string
	hangs             atomic.Bool
	treatmentRequests atomic.Int64
}

func newNodeProxy(t *testing.T, routes http.Handler) *nodeProxy {
	t.Helper()
	d := &nodeProxy{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.hangs.Load() && r.URL.Path != "/xpd.js" {
			_, _ = io.Copy(io.Discard, r.Body)
			select {
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
			panic(http.ErrAbortHandler)
		}
		if r.Method == http.MethodPost && r.URL.Path == "/v1/treatments" {
			d.treatmentRequests.Add(1)
		}
		routes.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	d.url = srv.URL
	return d
}

// site is a website on a different origin than xpd, opened in a Chromium tab.
type site struct {
	testNode

	url         string
	proxies     []*nodeProxy
	openProxies func()          // openProxies replaces the proxies with new ones.
	tab         context.Context //nolint:containedctx // chromedp represents a tab as a context

	mu   sync.Mutex
	html string
}

func newSite(t *testing.T) *site {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	s := &site{}
	pages := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		w.Header().Set("Cache-Control", "no-store")
		_, _ = io.WriteString(w, "<!doctype html>"+s.html)
	}))
	t.Cleanup(pages.Close)
	s.url = strings.Replace(pages.URL, "127.0.0.1", "localhost", 1)
	s.testNode = newTestNodeWithOrigins(t, []string{s.url})
	s.want(server, "/v1/layers", `{"key":"page","unit_type":"user"}`, 201, "")
	s.want(server, "/v1/experiments", `{"key":"checkout_button","layer":"page","slots":[{"from":0,"to":10000}],"treatments":[
		{"key":"green","control":true,"weight":1,"values":{"button":"green","columns":4.0}},{"key":"blue","weight":0}]}`, 201, "")
	s.want(server, "/v1/experiments/checkout_button/start", " ", 200, "")
	s.openProxies = func() { s.proxies = []*nodeProxy{newNodeProxy(t, s.Routes), newNodeProxy(t, s.Routes)} }
	s.openProxies()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(800, 600), chromedp.WSURLReadTimeout(2*time.Minute))...)
	t.Cleanup(cancel)
	s.tab, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return s
}

func (s *site) showPage(html string) {
	s.t.Helper()
	s.mu.Lock()
	s.html = html
	s.mu.Unlock()
	testkit.NoError(s.t, chromedp.Do(s.tab, chromedp.Navigate(s.url)))
}

// visitAs opens a page as the given user, with additional SDK options, and waits until the SDK is ready.
func (s *site) visitAs(user string, more map[string]any) {
	s.t.Helper()
	o := map[string]any{
		"servers": []string{s.proxies[0].url, s.proxies[1].url}, "unit": client.Unit{Type: "user", ID: user}, "token": s.signToken(user), "timeout": 45_000,
	}
	maps.Copy(o, more)
	text, err := json.Marshal(o)
	testkit.NoError(s.t, err)
	s.showPage(fmt.Sprintf(`<script type="application/json" id="xpd">%s</script><div style="height: 300vh"></div><button>Buy</button>
		<script type="module">
		import { connect } from "%s/xpd.js";
		window.warnings = [];
		window.xpd = await connect({onError: (e) => warnings.push(e)}).ready;
		</script>`, text, s.proxies[0].url))
	s.waitForJS(`!!window.xpd?.track`, "true")
}

// evalJS evaluates a JavaScript expression in the page and returns the result as a string.
func (s *site) evalJS(expression string) string {
	s.t.Helper()
	var got string
	testkit.NoError(s.t, chromedp.Do(s.tab, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) (err error) {
		got, err = chromedp.Evaluate[string](`String(eval(`+jsText(expression)+`))`)(ctx, tab)
		return err
	})))
	return got
}

func jsText(text string) string { return `"` + template.JSEscapeString(text) + `"` }

func (s *site) waitForValue(what, want string, get func() string) {
	s.t.Helper()
	tick, end := time.NewTicker(20*time.Millisecond), time.After(2*time.Minute)
	defer tick.Stop()
	for got := get(); got != want; got = get() {
		select {
		case <-tick.C:
		case <-end:
			s.t.Fatalf("%s = %s, want %s", what, got, want)
		}
	}
}

func (s *site) waitForJS(expression, want string) {
	s.t.Helper()
	s.waitForValue(expression, want, func() string { return s.evalJS(expression) })
}

// flushQueue waits two animation frames, so that the browser detects visible elements, and then until the SDK has sent
// its whole queue.
func (s *site) flushQueue() {
	s.t.Helper()
	s.evalJS(`window.flushed = false; requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(async () => {
		while (!flushed) flushed = await xpd.flush();
	})))`)
	s.waitForJS(`flushed`, "true")
}

// storedActivity returns "exposed" if the user is exposed in the latest run, followed by the types of the user's
// events.
func (s *site) storedActivity(user string) string {
	s.t.Helper()
	h, err := s.Store.UnitHistory(s.t.Context(), experiment.Unit{Type: "user", ID: user})
	testkit.NoError(s.t, err)
	all := []string{}
	if len(h.Assignments) > 0 && h.Assignments[0].ExposedAt != nil {
		all = append(all, "exposed")
	}
	for _, e := range h.Events {
		all = append(all, e.Type)
	}
	return strings.Join(all, " ")
}

func (s *site) waitForStored(user, want string) {
	s.t.Helper()
	s.waitForValue("stored data of "+user, want, func() string { return s.storedActivity(user) })
}

func (s *site) wantEqual(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s = %q, want %q", what, got, want)
	}
}

func (s *site) requestCount() int64 {
	return s.proxies[0].treatmentRequests.Load() + s.proxies[1].treatmentRequests.Load()
}

func TestScript_inChromium(t *testing.T) { //nolint:tparallel // the subtests share a tab
	t.Parallel()
	s := newSite(t)
	for _, part := range []struct { //nolint:paralleltest // see above
		name string
		test func(*site)
	}{
		{"example page from the docs", testDocumentedPage},
		{"requests once and exposes visible treatments", testRequestsOnce},
		{"uses treatments embedded by the server", testServerResponse},
		{"embedded text stays text, and an erased user is exposed again", testEmbedAndErase},
		{"an embedded response keeps its units and runs", testEmbeddedResponse},
		{"requests the flags and experiments that the server did not embed", testNamesBeyondEmbedded},
		{"accepts the field names of the Node.js SDK", testCamelCaseFields},
		{"uses a cached value if a node does not know the value", testUnavailableValue},
		{"a node hangs", testOneNodeHangs},
		{"all nodes hang", testAllNodesHang},
		{"back navigation and sign-in", testBackAndSignIn},
		{"usage errors", testUsageErrors},
		{"preview link", testPreviewLink},
	} {
		t.Run(part.name, func(t *testing.T) {
			s.t = t
			s.proxies[0].hangs.Store(false)
			s.proxies[1].hangs.Store(false)
			part.test(s)
		})
	}
}

func testDocumentedPage(s *site) {
	manual, err := os.ReadFile("../docs/sdks/browser.md")
	testkit.NoError(s.t, err)
	page := regexp.MustCompile(`(?m)^    <button(.*\n)+?\n`).Find(manual)
	page = bytes.ReplaceAll(page, []byte("http://localhost:8301"), []byte(s.proxies[0].url))
	s.showPage(strings.Replace(string(page), `{"unit"`, `{"timeout": 45000, "token": "`+s.signToken("u7")+`", "unit"`, 1))
	s.waitForStored("u7", "exposed")
	s.wantEqual("the colour", s.evalJS(`document.querySelector("button").style.background`), "green")
	s.evalJS(`document.querySelector("button").click()`)
	s.waitForStored("u7", "exposed cart")
}

func testPreviewLink(s *site) {
	preview, err := s.Store.PreviewTreatment(s.t.Context(), "checkout_button", "blue", time.Now().AddDate(10, 0, 0))
	testkit.NoError(s.t, err)
	defer func(plain string) { s.url = plain }(s.url)
	s.url += "/?xpd_preview=" + preview
	s.visitAs("colleague", nil)
	s.wantEqual("the previewed treatment with weight 0", s.evalJS(`xpd.treatment("checkout_button")`), "blue")
}

func testRequestsOnce(s *site) {
	s.visitAs("ann", nil)
	before := s.requestCount()
	s.visitAs("ann", nil)
	s.wantEqual("requests of the second page", fmt.Sprint(s.requestCount()-before), "0")
	s.wantEqual("values", s.evalJS(`[xpd.treatment("checkout_button"), xpd.value("columns", 3), xpd.value("button", 0), xpd.value("nope", "x")]`), "green,4,0,x")
	s.evalJS(`xpd.expose("checkout_button", "button"); xpd.expose("nope")`)
	s.flushQueue()
	s.wantEqual("stored data before the button is visible", s.storedActivity("ann"), "")
	s.evalJS(`scrollTo(0, 1e6)`)
	s.waitForStored("ann", "exposed")

	_, err := s.Store.StepExperiment(s.t.Context(), "checkout_button", experiment.Step{NewRun: true}, 0)
	testkit.NoError(s.t, err)
	s.visitAs("ann", map[string]any{"maxAge": 0})
	s.wantEqual("in a new run", s.storedActivity("ann"), "")
	s.evalJS(`xpd.expose("checkout_button")`)
	s.waitForStored("ann", "exposed")
	s.wantEqual("warnings", s.evalJS(`warnings`), "")
}

func testServerResponse(s *site) {
	var answer map[string]any
	testkit.NoError(s.t, json.Unmarshal(s.sendRequest(server, "/v1/treatments", `{"unit":{"type":"user","id":"bob"}}`).Body.Bytes(), &answer))
	answer["storage"] = nil
	answer["values"] = map[string]any{"menu": map[string]any{"items": []string{"a"}}}
	before := s.requestCount()
	s.visitAs("bob", answer)
	s.wantEqual("the button", s.evalJS(`xpd.value("button", "blue")`), "green")
	s.wantEqual("a JSON value", s.evalJS(`xpd.value("menu", {}).items.pop(); JSON.stringify([xpd.value("menu", {}), xpd.value("menu", [])])`), `[{"items":["a"]},[]]`)
	// The visitor's clock is a day ahead.
	s.evalJS(`const now = Date.now; Date.now = () => now() + 864e5; xpd.expose("checkout_button"); xpd.track("cart")`)
	s.flushQueue()
	s.wantEqual("stored data", s.storedActivity("bob"), "exposed cart")
	s.wantEqual("requests", fmt.Sprint(s.requestCount()-before), "0")
	s.wantEqual("the visitor is in storage", s.evalJS(`JSON.stringify(localStorage).includes("bob")`), "false")
}

func testEmbedAndErase(s *site) {
	const text = "</script><!--<script>&amp;"
	visit := func() {
		var answer client.Answer
		testkit.NoError(s.t, json.Unmarshal(s.sendRequest(server, "/v1/treatments", `{"unit":{"type":"user","id":"ida"}}`).Body.Bytes(), &answer))
		answer.Values["label"] = experiment.StringValue(text)
		element, err := answer.Embed(s.signToken("ida"), client.Unit{Type: "user", ID: "ida"})
		testkit.NoError(s.t, err)
		s.showPage(fmt.Sprintf(`%s<script type="module">import { connect } from "%s/xpd.js"; window.xpd = await connect().ready;</script>`, element, s.proxies[0].url))
		s.waitForJS(`!!window.xpd?.track`, "true")
		s.evalJS(`xpd.expose("checkout_button")`)
		s.flushQueue()
	}
	visit()
	s.wantEqual("the page", s.evalJS(`[xpd.treatment("checkout_button"), xpd.value("button", ""), xpd.value("label", "")]`), "green,green,"+text)
	s.wantEqual("stored data", s.storedActivity("ida"), "exposed")
	_, err := s.Store.ForgetUnit(s.t.Context(), experiment.Unit{Type: "user", ID: "ida"})
	testkit.NoError(s.t, err)
	s.waitForValue("stored data after the erasure", "exposed", func() string { visit(); return s.storedActivity("ida") })
}

func testUnavailableValue(s *site) {
	s.visitAs("jon", nil)
	s.evalJS(fmt.Sprintf(`window.fetch = async () => Response.json({
		treatments: [], values: {button: "default", beta: false, chat: true},
		flags: [{flag: "button", source: "unavailable"}, {flag: "beta", source: "unavailable"}],
	});
	import("%s/xpd.js").then(async (m) => window.partial = await m.connect({maxAge: 0}).ready)`, s.proxies[0].url))
	s.waitForJS(`!!window.partial`, "true")
	s.wantEqual("the values", s.evalJS(`[partial.value("button", ""), partial.value("beta", true), partial.value("chat", false)]`), "green,true,true")
}

func testOneNodeHangs(s *site) {
	s.proxies[0].hangs.Store(true)
	s.visitAs("cem", map[string]any{"timeout": 9000})
	s.wantEqual("the button", s.evalJS(`xpd.value("button", "blue")`), "green")
	// Now the other node hangs, and the visitor leaves the site before any timer fires.
	s.proxies[0].hangs.Store(false)
	s.proxies[1].hangs.Store(true)
	s.evalJS(`window.setTimeout = () => 1; xpd.track("purchase", {items_total: 1999, currency: "EUR"}); xpd.expose("checkout_button")`)
	s.showPage("Goodbye")
	s.waitForStored("cem", "exposed purchase")
}

func testAllNodesHang(s *site) {
	s.visitAs("dan", nil)
	s.flushQueue()
	s.proxies[0].hangs.Store(true)
	s.proxies[1].hangs.Store(true)
	s.visitAs("dan", map[string]any{"timeout": 100, "maxAge": 0})
	s.wantEqual("the button of a returning visitor", s.evalJS(`xpd.value("button", "blue")`), "green")
	s.evalJS(`xpd.track("cart")`)
	s.visitAs("eva", map[string]any{"timeout": 100})
	s.wantEqual("the button of a new visitor", s.evalJS(`xpd.expose("checkout_button"); [xpd.value("button", "blue"), /no response/.test(warnings)]`), "blue,true")
	s.showPage("Goodbye")
	s.openProxies() // The browser may keep its connections to the hanging proxies.
	s.visitAs("eva", nil)
	s.flushQueue()
	s.wantEqual("stored data of the first visitor", s.storedActivity("dan"), "cart")
	s.wantEqual("stored data of the visitor who saw no treatment", s.storedActivity("eva"), "")
	s.wantEqual("queues in local storage", s.evalJS(`Object.keys(localStorage).filter((k) => k.includes("queue"))`), "")
}

func testBackAndSignIn(s *site) {
	s.visitAs("anon-1", map[string]any{"treatments": nil})
	s.wantEqual("the button when the server embedded no treatments", s.evalJS(`xpd.value("button", "blue")`), "blue")
	// Simulate the back/forward cache, in which a browser keeps a page for the Back button.
	s.evalJS(`dispatchEvent(new Event("pagehide")); xpd.track("left"); dispatchEvent(new Event("pageshow")); xpd.track("back")`)
	s.flushQueue()
	s.wantEqual("events", fmt.Sprint(len(strings.Fields(s.storedActivity("anon-1")))), "2")
	s.evalJS(fmt.Sprintf(`import("%s/xpd.js").then(async (m) => window.hal = await m.connect({unit: {type: "user", id: "hal"}, token: %q}).ready)`, s.proxies[0].url, s.signToken("hal")))
	s.waitForJS(`!!window.hal`, "true")
	s.wantEqual("after the sign-in", s.evalJS(`hal.value("button", "blue")`), "green")
	// These events exceed the browser's size limit for keepalive requests in flight.
	s.evalJS(`for (let i = 0; i < 300; i++) xpd.track("scroll", {properties: {text: "ä".repeat(120)}})`)
	s.flushQueue()
	s.wantStored(`SELECT count(*) FROM event WHERE type = 'scroll'`, "(300)")
}

func testUsageErrors(s *site) {
	s.visitAs("fay", map[string]any{"token": "expired"})
	s.evalJS(`xpd.track("cart"); xpd.flush().then((sent) => window.sent = sent)`)
	s.waitForJS(`window.sent`, "false")
	s.visitAs("fay", nil)
	s.evalJS(`xpd.track("Bad Type"); xpd.track("view", {properties: {url: "x".repeat(300)}}); xpd.expose("checkout_button", null)`)
	s.flushQueue()
	s.wantEqual("stored data", s.storedActivity("fay"), "view cart")
	for _, want := range []string{"].type: must contain only", "properties.url: is ignored", "no element matches"} {
		if got := s.evalJS(`warnings`); !strings.Contains(got, want) {
			s.t.Errorf("warnings = %s, want %s", got, want)
		}
	}
	// A page can also send events without the SDK.
	s.evalJS(fmt.Sprintf(`navigator.sendBeacon("%s/v1/events?token=%s", %s)`, s.proxies[0].url, s.signToken("gil"), jsText(events(event(1, "gil", view)))))
	s.waitForStored("gil", "view")
}
