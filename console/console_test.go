package console_test

import (
	"html"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/internal/access"
)

func testLogger(t *testing.T) *slog.Logger {
	t.Helper()
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
}

// submitForm posts a form. It adds the browser's CSRF token, unless the form already has a token. A save button exists only
// in a preview, so submitForm requests the preview first if the form saves and does not come from a preview.
func (b *browser) submitForm(path string, form url.Values) *httptest.ResponseRecorder {
	b.t.Helper()
	if button := form.Get("do"); slices.Contains([]string{"save", "insist", "rerun"}, button) && !form.Has("previewed") {
		form = maps.Clone(form)
		form.Set("do", "preview")
		form.Set("previewed", readFormValues(b.t, b.submitForm(path, form).Body.String()).Get("previewed"))
		form.Set("do", button)
	}
	if !form.Has("form") {
		form.Set("form", b.cookies["xpd_form"])
	}
	r := httptest.NewRequestWithContext(b.t.Context(), http.MethodPost, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return b.sendRequest(r)
}

// inline matches markup that a strict Content Security Policy forbids, and unescaped user input.
var inline = regexp.MustCompile(`(?i)<script>|<script [^>]*>[^<]|<style|\sstyle=|\son[a-z]+=|javascript:|\s(src|action)="(https?:)?//|<link [^>]*//|ZgotmplZ`)

// Every page renders, escapes user input, and complies with its Content Security Policy.
func TestPages(t *testing.T) {
	t.Parallel()
	api := newService(t)
	for path, want := range map[string][]string{
		"/console/experiments":                     {"button", "running", "for 2 days", "50 % of users", "Team <script>"},
		"/console/experiments?q=team+green":        {"50 % of users"},
		"/console/experiments?state=draft":         {"No experiments match"},
		"/console/experiments?q=nothing":           {"No experiments match"},
		"/console/experiments/button":              {"green is ahead", "▲", "+30 %", "+10 % to +50 %", "12.35 EUR", "340 (34.5 %)", "43 % continued", "Time series"},
		"/console/experiments/button/history":      {"A sample ratio mismatch (SRM) was first detected at the end of 12 May 2026", "24 May 2026: +30.7 %, +", "New users", "funnel"},
		"/console/experiments/button?tab=health":   {"The sample ratio mismatch (SRM) check passed", "1,010"},
		"/console/experiments/button?tab=setup":    {"Started", "country == \"DE\""},
		"/console/experiments/button?part=1":       {"green is ahead"},
		"/console/experiments/button/edit":         {"Preview changes", "view, cart", "Team <script>"},
		"/console/experiments/button/steps/stop":   {"Ship <b>green</b>", "The tested audience"},
		"/console/experiments/button/steps/pause":  {"No new users are enrolled"},
		"/console/new-experiment":                  {"Add treatment"},
		"/console/customers":                       {"Look up"},
		"/console/customers?type=user&id=ann":      {"anon-1", "Ordered A1 for 17.99 EUR, after 2.00 EUR off", "12.99 EUR", "partly refunded", "Exposed to “green”"},
		"/console/figures":                         {"Sales in EUR", "4 May 2026: blue 1, green 2", "/console/figures/series.csv?"},
		"/console/cluster":                         {"tolerates the loss of any single node", "n2 becomes primary", "its disk is full", "n2 → n1"},
		"/console/top":                             {"a lock queue on n1", "pg_terminate_backend(7)", "75 %", "blocked by 8", "idle in transaction, 1 hour", "its disk is full", "no response within 5s"},
		"/console/cluster/now":                     {"n2 becomes primary"},
		"/console/cluster/reach":                   {"PostgreSQL unreachable", "no response", "xpd does not respond to pgctl"},
		"/console/cluster/switchover?to=n2":        {"hands over to <b>n2</b>"},
		"/console/experiments/button?done=created": {"No user is enrolled until you start the experiment"},
	} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			w := newBrowser(t, api).get(path)
			body := w.Body.String()
			savePage(t, path, body)
			if w.Code != http.StatusOK {
				t.Fatalf("status %d: %s", w.Code, body)
			}
			checkPageShows(t, body, want...)
			if found := inline.FindString(body); found != "" {
				t.Errorf("the page must not contain %q", found)
			}
			if policy := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
				t.Errorf("policy %q", policy)
			}
			if len(body) > 50_000 {
				t.Errorf("the page has %d bytes", len(body))
			}
		})
	}
}

// checkPageShows fails the test unless the page contains each text. It first decodes HTML entities and non-breaking spaces.
func checkPageShows(t *testing.T, page string, want ...string) {
	t.Helper()
	read := strings.ReplaceAll(html.UnescapeString(page), "\u00a0", " ")
	for _, text := range want {
		if !strings.Contains(read, text) {
			_, main, _ := strings.Cut(page, "<main")
			t.Errorf("%q is missing from:\n%s", text, main)
		}
	}
}

// savePage writes a page to the directory that CONSOLE_PAGES names, for manual inspection.
func savePage(t *testing.T, path, body string) {
	t.Helper()
	if dir := os.Getenv("CONSOLE_PAGES"); dir != "" {
		if err := os.WriteFile(filepath.Join(dir, url.PathEscape(path)+".html"), []byte(body), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFailures(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	for path, want := range map[string]int{
		"/console/experiments/nope":                http.StatusNotFound,
		"/console/nope":                            http.StatusNotFound,
		"/console/experiments/button/steps/" + "x": http.StatusNotFound,
		"/console/static/nope":                     http.StatusNotFound,
		"/console":                                 http.StatusSeeOther,
		"/v1/layers":                               http.StatusOK,
	} {
		if w := b.get(path); w.Code != want {
			t.Errorf("%s: %d, want %d", path, w.Code, want)
		}
	}
}

func TestSignIn(t *testing.T) {
	t.Parallel()
	api := newService(t, withTokens(t))
	b := newBrowser(t, api)
	w := b.get("/console/experiments?q=a")
	if to := w.Header().Get("Location"); to != "/console/sign-in?next=%2Fconsole%2Fexperiments%3Fq%3Da" {
		t.Fatalf("redirected to %q", to)
	}
	b.get("/console/sign-in")
	if w := b.submitForm("/console/sign-in", url.Values{"token": {"xpd_bad"}}); w.Code != http.StatusUnprocessableEntity || !strings.Contains(w.Body.String(), "Unknown token: the token is mistyped or has been revoked") {
		t.Errorf("a wrong token: %d %s", w.Code, w.Body)
	}
	if w := b.submitForm("/console/sign-in", url.Values{"token": {"two words"}}); w.Code != http.StatusUnprocessableEntity {
		t.Errorf("a malformed token: %d", w.Code)
	}
	for next, want := range map[string]string{
		"/console/figures?by=week": "/console/figures?by=week", "https://evil.example/console/": "/console/experiments", "//evil.example": "/console/experiments",
		"/console//evil.example": "/console/experiments", `/console/\evil`: "/console/experiments", "": "/console/experiments",
		"/console/../../x": "/console/experiments", "/console/%2e%2E/v1/layers": "/console/experiments", "/console/..": "/console/experiments",
		"/console/a#/../../x": "/console/a", "/console/.. ": "/console/..%20", "/console%2Fx": "/console/experiments",
	} {
		w := b.submitForm("/console/sign-in", url.Values{"token": {" " + goodToken + "\n"}, "next": {next}})
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("next %q leads to %q, want %q", next, got, want)
		}
		i := slices.IndexFunc(w.Result().Cookies(), func(c *http.Cookie) bool { return c.Name == "xpd_session" })
		if i < 0 {
			t.Fatal("no cookie")
		}
		if c := w.Result().Cookies()[i]; !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.MaxAge <= 0 || c.Path != "/console/" || c.Secure {
			t.Errorf("cookie %v", c)
		}
	}
	if w := b.get("/console/experiments"); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "Sign out") {
		t.Errorf("signed in: %d", w.Code)
	}
	b.header.Set("Origin", "https://example.com")
	if w := b.submitForm("/console/sign-in", url.Values{"token": {goodToken}}); !strings.Contains(strings.Join(w.Header().Values("Set-Cookie"), "\n"), "Secure") {
		t.Errorf("over TLS: %v", w.Header())
	}
	b.submitForm("/console/sign-out", url.Values{})
	if w := b.get("/console/experiments"); w.Code != http.StatusSeeOther {
		t.Errorf("signed out: %d", w.Code)
	}
}

// A user whom the trusted proxy authenticates needs no token and cannot act as another user. Other senders are not trusted.
func TestSignIn_byProxy(t *testing.T) {
	t.Parallel()
	proxy, err := access.ParseProxy([]string{"10.0.0.9"}, "X-Forwarded-User", []string{"experimenter"})
	if err != nil {
		t.Fatal(err)
	}
	api := newService(t, withTokens(t))
	b := newBrowser(t, api, func(o *console.Options) { o.Proxy = proxy })
	requestFrom := func(peer string, users ...string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/experiments", nil)
		r.RemoteAddr = peer + ":1234"
		r.Header["X-Forwarded-User"] = users
		return b.sendRequest(r)
	}
	if w := requestFrom("10.0.0.8", "ann"); w.Code != http.StatusSeeOther {
		t.Errorf("from an untrusted address: %d %s", w.Code, w.Body)
	}
	if w := requestFrom("10.0.0.9"); w.Code != http.StatusSeeOther {
		t.Errorf("without a name: %d %s", w.Code, w.Body)
	}
	if w := requestFrom("10.0.0.9", "ann", "eva"); w.Code != http.StatusUnauthorized {
		t.Errorf("with two names: %d %s", w.Code, w.Body)
	}
	b.signIn(goodToken) // Another user has signed in on this shared computer.
	w := requestFrom("10.0.0.9", "ann")
	if checkPageShows(t, w.Body.String(), "ann", "button"); strings.Contains(w.Body.String(), "Sign out") {
		t.Error("the page offers a sign-out to a user whom the proxy authenticated")
	}
	if len(api.viewers) == 0 || slices.ContainsFunc(api.viewers, func(who string) bool { return who != "ann" }) {
		t.Errorf("the API was called as %q, want only ann", api.viewers)
	}
}

// A browser omits SameSite cookies when it follows a link from another site, such as in an email. The console must reload the page
// instead of overwriting those cookies.
func TestCrossSiteLinks(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	b.header.Set("Sec-Fetch-Site", "cross-site")
	w := b.get("/console/figures?by=week")
	if got := w.Header().Get("Refresh"); got != "0; url=/console/figures?by=week&followed=1" || len(w.Result().Cookies()) > 0 {
		t.Errorf("redirected to %q with the cookies %v", got, w.Result().Cookies())
	}
	if w := b.get("/console/figures?by=week&followed=1"); w.Header().Get("Refresh") != "" || w.Code != http.StatusOK {
		t.Errorf("the reloaded page redirects again: %v", w.Header())
	}
}

// A cross-site form submission changes nothing.
func TestCSRF(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	const path = "/console/experiments/button/steps/stop"
	b.get(path)
	form := func(token string) url.Values { return url.Values{"form": {token}, "outcome": {"keep"}} }
	own := b.cookies["xpd_form"]
	for name, send := range map[string]func() *httptest.ResponseRecorder{
		"no token":      func() *httptest.ResponseRecorder { return b.submitForm(path, form("")) },
		"a wrong token": func() *httptest.ResponseRecorder { return b.submitForm(path, form("x"+own[1:])) },
		"another site": func() *httptest.ResponseRecorder {
			b.header.Set("Sec-Fetch-Site", "cross-site")
			defer b.header.Del("Sec-Fetch-Site")
			return b.submitForm(path, form(own))
		},
		"no cookie": func() *httptest.ResponseRecorder {
			delete(b.cookies, "xpd_form")
			defer func() { b.cookies["xpd_form"] = own }()
			return b.submitForm(path, form(""))
		},
	} {
		if w := send(); w.Code != http.StatusForbidden {
			t.Errorf("%s: %d", name, w.Code)
		}
	}
	if got := api.listChanges(); len(got) > 0 {
		t.Errorf("the API received the changes %v, want none", got)
	}
	if w := b.submitForm(path, form(own)); w.Code != http.StatusSeeOther || len(api.listChanges()) != 2 { // A dry run precedes the stop.
		t.Errorf("a form with the correct token: status %d, changes %v", w.Code, api.listChanges())
	}
}
