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
)

func TestScript_isSmall(t *testing.T) {
	t.Parallel()
	h := newShop(t).Routes
	got, header := send(t, h, http.MethodGet, "/xpd.js", "", "Accept-Encoding", "gzip")
	if !strings.HasPrefix(got, "200 ") || header.Get("Content-Encoding") != "gzip" || len(got) > 5000 {
		t.Errorf("GET /xpd.js = %.3s with %d bytes and %v, want less than 5 kB packed", got, len(got), header)
	}
	if got, _ := send(t, h, http.MethodGet, "/xpd.js", "", "If-None-Match", header.Get("ETag")); got != "304 " {
		t.Errorf("with its tag = %.30s", got)
	}
}

// door is an address of the service. While it hangs it takes requests and answers none.
type door struct {
	url   string
	hangs atomic.Bool
	asked atomic.Int64 // for treatments
}

func newDoor(t *testing.T, routes http.Handler) *door {
	t.Helper()
	d := &door{}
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
			d.asked.Add(1)
		}
		routes.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	d.url = srv.URL
	return d
}

// site is a shop of another origin than xpd, with a visitor in Chromium.
type site struct {
	shop

	url   string
	doors []*door
	open  func()          // makes new doors
	tab   context.Context //nolint:containedctx // that is what a tab is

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
	s.shop = newShopFor(t, []string{s.url})
	s.want(server, "/v1/layers", `{"key":"page","unit_type":"user"}`, 201, "")
	s.want(server, "/v1/experiments", `{"key":"checkout_button","layer":"page","slots":[{"from":0,"to":10000}],"treatments":[
		{"key":"green","control":true,"weight":1,"values":{"button":"green","columns":4.0}},{"key":"blue","weight":0}]}`, 201, "")
	s.want(server, "/v1/experiments/checkout_button/start", " ", 200, "")
	s.open = func() { s.doors = []*door{newDoor(t, s.Routes), newDoor(t, s.Routes)} }
	s.open()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(800, 600), chromedp.WSURLReadTimeout(2*time.Minute))...)
	t.Cleanup(cancel)
	s.tab, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return s
}

func (s *site) show(html string) {
	s.t.Helper()
	s.mu.Lock()
	s.html = html
	s.mu.Unlock()
	check(s.t, chromedp.Do(s.tab, chromedp.Navigate(s.url)))
}

// visit opens a page for a user, with more options for the library, and waits until that is ready.
func (s *site) visit(user string, more map[string]any) {
	s.t.Helper()
	o := map[string]any{
		"servers": []string{s.doors[0].url, s.doors[1].url}, "unit": client.Unit{Type: "user", ID: user}, "token": s.sign(user), "timeout": 45_000,
	}
	maps.Copy(o, more)
	text, err := json.Marshal(o)
	check(s.t, err)
	s.show(fmt.Sprintf(`<script type="application/json" id="xpd">%s</script><div style="height: 300vh"></div><button>Buy</button>
		<script type="module">
		import { connect } from "%s/xpd.js";
		window.warnings = [];
		window.xpd = await connect({onError: (e) => warnings.push(e)}).ready;
		</script>`, text, s.doors[0].url))
	s.until(`!!window.xpd?.track`, "true")
}

// run returns what an expression comes to in the page.
func (s *site) run(expression string) string {
	s.t.Helper()
	var got string
	check(s.t, chromedp.Do(s.tab, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) (err error) {
		got, err = chromedp.Evaluate[string](`String(eval(`+jsText(expression)+`))`)(ctx, tab)
		return err
	})))
	return got
}

func jsText(text string) string { return `"` + template.JSEscapeString(text) + `"` }

func (s *site) wait(what, want string, get func() string) {
	s.t.Helper()
	look, end := time.NewTicker(20*time.Millisecond), time.After(2*time.Minute)
	defer look.Stop()
	for got := get(); got != want; got = get() {
		select {
		case <-look.C:
		case <-end:
			s.t.Fatalf("%s = %s, want %s", what, got, want)
		}
	}
}

func (s *site) until(expression, want string) {
	s.t.Helper()
	s.wait(expression, want, func() string { return s.run(expression) })
}

// flush returns once the page has sent all that it has, after the browser has looked what is seen.
func (s *site) flush() {
	s.t.Helper()
	s.run(`window.flushed = false; requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(async () => {
		while (!flushed) flushed = await xpd.flush();
	})))`)
	s.until(`flushed`, "true")
}

// stored returns whether a user is exposed in the latest run, and the types of its events.
func (s *site) stored(user string) string {
	s.t.Helper()
	h, err := s.Store.UnitHistory(s.t.Context(), experiment.Unit{Type: "user", ID: user})
	check(s.t, err)
	all := []string{}
	if len(h.Assignments) > 0 && h.Assignments[0].ExposedAt != nil {
		all = append(all, "exposed")
	}
	for _, e := range h.Events {
		all = append(all, e.Type)
	}
	return strings.Join(all, " ")
}

func (s *site) untilStored(user, want string) {
	s.t.Helper()
	s.wait("stored data of "+user, want, func() string { return s.stored(user) })
}

func (s *site) equal(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s = %q, want %q", what, got, want)
	}
}

func (s *site) requestCount() int64 { return s.doors[0].asked.Load() + s.doors[1].asked.Load() }

func TestScript_inChromium(t *testing.T) { //nolint:tparallel // the parts share a tab
	t.Parallel()
	s := newSite(t)
	for _, part := range []struct { //nolint:paralleltest // see above
		name string
		test func(*site)
	}{
		{"the manual's page", documentedPage},
		{"requests once and exposes visible treatments", requestsOnce},
		{"takes the server's answer", usesServerResponse},
		{"a node hangs", aNodeHangs},
		{"all nodes hang", allNodesHang},
		{"goes back, and signs in", backAndSignIn},
		{"usage errors", reportsUsageErrors},
		{"a link with a preview", followsAPreview},
	} {
		t.Run(part.name, func(t *testing.T) {
			s.t = t
			s.doors[0].hangs.Store(false)
			s.doors[1].hangs.Store(false)
			part.test(s)
		})
	}
}

func documentedPage(s *site) {
	manual, err := os.ReadFile("../docs/sdks/browser.md")
	check(s.t, err)
	page := regexp.MustCompile(`(?m)^    <button(.*\n)+?\n`).Find(manual)
	page = bytes.ReplaceAll(page, []byte("http://localhost:8301"), []byte(s.doors[0].url))
	s.show(strings.Replace(string(page), `{"unit"`, `{"timeout": 45000, "token": "`+s.sign("u7")+`", "unit"`, 1))
	s.untilStored("u7", "exposed")
	s.equal("the colour", s.run(`document.querySelector("button").style.background`), "green")
	s.run(`document.querySelector("button").click()`)
	s.untilStored("u7", "exposed cart")
}

func followsAPreview(s *site) {
	preview, err := s.Store.PreviewTreatment(s.t.Context(), "checkout_button", "blue", time.Now().AddDate(10, 0, 0))
	check(s.t, err)
	defer func(plain string) { s.url = plain }(s.url)
	s.url += "/?xpd_preview=" + preview
	s.visit("colleague", nil)
	s.equal("what nobody is drawn into", s.run(`xpd.treatment("checkout_button")`), "blue")
}

func requestsOnce(s *site) {
	s.visit("ann", nil)
	before := s.requestCount()
	s.visit("ann", nil)
	s.equal("requests of the second page", fmt.Sprint(s.requestCount()-before), "0")
	s.equal("values", s.run(`[xpd.treatment("checkout_button"), xpd.value("columns", 3), xpd.value("button", 0), xpd.value("nope", "x")]`), "green,4,0,x")
	s.run(`xpd.expose("checkout_button", "button"); xpd.expose("nope")`)
	s.flush()
	s.equal("before the button is seen", s.stored("ann"), "")
	s.run(`scrollTo(0, 1e6)`)
	s.untilStored("ann", "exposed")

	_, err := s.Store.StepExperiment(s.t.Context(), "checkout_button", experiment.Step{NewRun: true}, 0)
	check(s.t, err)
	s.visit("ann", map[string]any{"maxAge": 0})
	s.equal("in a new run", s.stored("ann"), "")
	s.run(`xpd.expose("checkout_button")`)
	s.untilStored("ann", "exposed")
	s.equal("warnings", s.run(`warnings`), "")
}

func usesServerResponse(s *site) {
	var answer map[string]any
	check(s.t, json.Unmarshal(s.ask(server, "/v1/treatments", `{"unit":{"type":"user","id":"bob"}}`).Body.Bytes(), &answer))
	answer["storage"] = nil
	before := s.requestCount()
	s.visit("bob", answer)
	s.equal("the button", s.run(`xpd.value("button", "blue")`), "green")
	// The visitor's clock is a day ahead.
	s.run(`const now = Date.now; Date.now = () => now() + 864e5; xpd.expose("checkout_button"); xpd.track("cart")`)
	s.flush()
	s.equal("stored data", s.stored("bob"), "exposed cart")
	s.equal("requests", fmt.Sprint(s.requestCount()-before), "0")
	s.equal("the visitor is in storage", s.run(`JSON.stringify(localStorage).includes("bob")`), "false")
}

func aNodeHangs(s *site) {
	s.doors[0].hangs.Store(true)
	s.visit("cem", map[string]any{"timeout": 9000})
	s.equal("the button", s.run(`xpd.value("button", "blue")`), "green")
	// The node that has answered hangs in turn, and the visitor goes for good.
	s.doors[0].hangs.Store(false)
	s.doors[1].hangs.Store(true)
	s.run(`window.setTimeout = () => 1; xpd.track("purchase", {items_total: 1999, currency: "EUR"}); xpd.expose("checkout_button")`)
	s.show("Goodbye")
	s.untilStored("cem", "exposed purchase")
}

func allNodesHang(s *site) {
	s.visit("dan", nil)
	s.flush()
	s.doors[0].hangs.Store(true)
	s.doors[1].hangs.Store(true)
	s.visit("dan", map[string]any{"timeout": 100, "maxAge": 0})
	s.equal("the button of one who was here", s.run(`xpd.value("button", "blue")`), "green")
	s.run(`xpd.track("cart")`)
	s.visit("eva", map[string]any{"timeout": 100})
	s.equal("the button of another", s.run(`xpd.expose("checkout_button"); [xpd.value("button", "blue"), /no response/.test(warnings)]`), "blue,true")
	s.show("Goodbye")
	s.open() // the browser may keep its connections to those that hang
	s.visit("eva", nil)
	s.flush()
	s.equal("of the first visitor", s.stored("dan"), "cart")
	s.equal("of the one who saw no treatment", s.stored("eva"), "")
	s.equal("what waits", s.run(`Object.keys(localStorage).filter((k) => k.includes("queue"))`), "")
}

func backAndSignIn(s *site) {
	s.visit("anon-1", map[string]any{"treatments": nil})
	s.equal("where the server had no answer", s.run(`xpd.value("button", "blue")`), "blue")
	// As browsers keep a page for the button Back.
	s.run(`dispatchEvent(new Event("pagehide")); xpd.track("left"); dispatchEvent(new Event("pageshow")); xpd.track("back")`)
	s.flush()
	s.equal("events", fmt.Sprint(len(strings.Fields(s.stored("anon-1")))), "2")
	s.run(fmt.Sprintf(`import("%s/xpd.js").then(async (m) => window.hal = await m.connect({unit: {type: "user", id: "hal"}, token: %q}).ready)`, s.doors[0].url, s.sign("hal")))
	s.until(`!!window.hal`, "true")
	s.equal("after the sign-in", s.run(`hal.value("button", "blue")`), "green")
	// More than a page may have under way with keepalive.
	s.run(`for (let i = 0; i < 300; i++) xpd.track("scroll", {properties: {text: "ä".repeat(120)}})`)
	s.flush()
	s.wantStored(`SELECT count(*) FROM event WHERE type = 'scroll'`, "(300)")
}

func reportsUsageErrors(s *site) {
	s.visit("fay", map[string]any{"token": "expired"})
	s.run(`xpd.track("cart"); xpd.flush().then((sent) => window.sent = sent)`)
	s.until(`window.sent`, "false")
	s.visit("fay", nil)
	s.run(`xpd.track("Bad Type"); xpd.track("view", {properties: {url: "x".repeat(300)}}); xpd.expose("checkout_button", null)`)
	s.flush()
	s.equal("stored data", s.stored("fay"), "view cart")
	for _, want := range []string{"].type: must contain only", "properties.url: is ignored", "no element matches"} {
		if got := s.run(`warnings`); !strings.Contains(got, want) {
			s.t.Errorf("warnings = %s, want %s", got, want)
		}
	}
	// A page without the library.
	s.run(fmt.Sprintf(`navigator.sendBeacon("%s/v1/events?token=%s", %s)`, s.doors[0].url, s.sign("gil"), jsText(events(event(1, "gil", view)))))
	s.untilStored("gil", "view")
}
