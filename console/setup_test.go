package console_test

import (
	"context"
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const applicationToken = "xpd_application"

// withApplicationTokens makes a service accept goodToken for the console, applicationToken and pageToken.
func withApplicationTokens(t *testing.T) func(*api.Options) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "eva viewer sha256:%x\napp assign,ingest sha256:%x\nweb page sha256:%x\n",
		sha256.Sum256([]byte(goodToken)), sha256.Sum256([]byte(applicationToken)), sha256.Sum256([]byte(pageToken))), 0o600))
	tokens, err := access.Open(file, testLogger(t))
	testkit.NoError(t, err)
	return func(o *api.Options) {
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
	}
}

// extractSnippet returns the text of a code block on the set-up page, or "" if the page has no such block.
func extractSnippet(page, id string) string {
	if match := regexp.MustCompile(`(?s)<pre id="snippet-` + id + `"[^>]*>(.*?)</pre>`).FindStringSubmatch(page); match != nil {
		return html.UnescapeString(match[1])
	}
	return ""
}

// Every snippet runs as the page shows it, and stores an exposure and the goal's event.
func TestSetup_snippetsRun(t *testing.T) {
	t.Parallel()
	testSnippets(t, "go", "python", "node", "openfeature", "http")
}

func TestSetup_snippetsRun_inChromium(t *testing.T) {
	t.Parallel()
	testSnippets(t, "browser")
}

// testSnippets runs the snippet of each SDK on an open cluster, and on a cluster with TLS and tokens.
func testSnippets(t *testing.T, sdks ...string) {
	t.Helper()
	for _, secure := range []bool{false, true} {
		for _, sdk := range sdks {
			t.Run(fmt.Sprintf("%s secure=%t", sdk, secure), func(t *testing.T) {
				t.Parallel()
				testSnippet(t, sdk, secure)
			})
		}
	}
}

func testSnippet(t *testing.T, sdk string, secure bool) {
	t.Helper()
	options := []func(*api.Options){}
	unit, goal := experiment.Unit{Type: "user", ID: "example-1"}, experiment.Metric{Key: "goal", Kind: experiment.MetricSales, Event: "purchase"}
	if secure {
		options = append(options, withApplicationTokens(t))
		unit.Type, goal.Kind, goal.Event = "company", experiment.MetricMean, "minutes"
	}
	api := newService(t, options...)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	_, err := api.store.CreateLayer(ctx, experiment.Layer{Key: "all", UnitType: unit.Type})
	testkit.NoError(t, err)
	api.startExperiment(t, experiment.Definition{
		Key: "banner", Layer: "all", Slots: []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}, Eligible: `vip && age > 0 && size(tags) > 0 && attributes["a.b"] != ""`,
		Treatments: []experiment.Treatment{{Key: "none", Control: true}, {Key: "small"}, {Key: "large", Weight: 1}},
		Metrics:    []experiment.Metric{{Key: "returns", Kind: experiment.MetricCount, Event: "return", Guardrail: true}, goal},
	})
	_, err = api.store.Decide(ctx, experiment.Question{Unit: unit, Experiments: []string{}, Attributes: map[string]any{"vip": false, "age": 0.5, "tags": []any{}}})
	testkit.NoError(t, err)
	api.awaitNames(t, "vip", "age", "tags")

	b, dir := newBrowser(t, api), t.TempDir()
	server := httptest.NewUnstartedServer(b.h)
	defer server.Close()
	if secure {
		server.StartTLS()
		b.signIn(goodToken)
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	} else {
		server.Start()
	}
	page := b.get(server.URL + "/console/setup?experiment=banner&sdk=" + sdk).Body.String()
	if strings.Contains(page, goodToken) {
		t.Error("the page shows the viewer's token")
	}
	code := strings.Replace(extractSnippet(page, "code"), "SIGNED_USER_TOKEN", pageToken, 1)
	api.HandleFunc("GET /index.html", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<!doctype html>"+code) })
	var history experiment.History
	isStored := func(ctx context.Context) (_ bool, err error) {
		history, err = api.store.UnitHistory(ctx, unit)
		exposed := slices.ContainsFunc(history.Assignments, func(a experiment.PastAssignment) bool { return a.Experiment == "banner" && a.ExposedAt != nil })
		hasGoal := slices.ContainsFunc(history.Events, func(e experiment.Event) bool { return e.Type == goal.Event && (e.Value != nil) == secure })
		return exposed && (hasGoal || sdk == "openfeature"), err
	}
	// On a busy machine, an SDK can reach its default timeout of one second and correctly show the control.
	for range 8 {
		var output string
		if sdk == "browser" {
			output = clickSnippet(ctx, t, server.URL+"/index.html")
		} else {
			output = runSnippet(ctx, t, page, filepath.Join(dir, "ca.crt"))
		}
		t.Log(output)
		if !strings.Contains(output, "Show large") && !strings.Contains(output, `"treatment":"large"`) {
			continue
		}
		wait, cancel := context.WithTimeout(ctx, 30*time.Second)
		err := poll.Until(wait, 50*time.Millisecond, isStored)
		if cancel(); err == nil {
			return
		}
	}
	t.Errorf("the snippet did not get the treatment, or did not store the exposure and the event: %+v", history)
}

// runSnippet saves the page's code and runs the page's command. It links to this checkout's SDKs instead of installing them.
func runSnippet(ctx context.Context, t *testing.T, page, caFile string) string {
	t.Helper()
	dir, command := t.TempDir(), extractSnippet(page, "run")
	file := regexp.MustCompile(`Save this code as <code>([\w.]+)`).FindStringSubmatch(page)[1]
	if program := map[string]string{"example.py": "python3", "example.mjs": "node", "example.sh": "curl"}[file]; program != "" {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	checkout, err := filepath.Abs("..")
	testkit.NoError(t, err)
	goMod, err := os.ReadFile("../go.mod")
	testkit.NoError(t, err)
	goSum, err := os.ReadFile("../go.sum")
	testkit.NoError(t, err)
	const module = "github.com/xpd-platform/xpd"
	for name, text := range map[string]string{
		file: extractSnippet(page, "code"), "go.sum": string(goSum),
		"go.mod": strings.Replace(string(goMod), module, "example.com/app", 1) + fmt.Sprintf("\nrequire %s v0.0.0\nreplace %[1]s => %q\n", module, checkout),
	} {
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	testkit.NoError(t, os.Mkdir(filepath.Join(dir, "node_modules"), 0o700))
	testkit.NoError(t, os.Symlink(filepath.Join(checkout, "sdk/node"), filepath.Join(dir, "node_modules/xpd")))

	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Dir, shell.WaitDelay = dir, time.Second
	shell.Env = append(slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(XPD_|(?i:\w+_proxy=))`).MatchString),
		"XPD_TOKEN="+applicationToken, "XPD_CA="+caFile, "GOWORK=off", "PYTHONPATH="+filepath.Join(checkout, "sdk/python"), "PYTHONDONTWRITEBYTECODE=1")
	output, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s\n%s", command, err, output, extractSnippet(page, "code"))
	}
	return string(output)
}

// clickSnippet opens a page in Chromium, clicks its button and returns the button's text. The page stays open until the test ends.
func clickSnippet(ctx context.Context, t *testing.T, url string) string {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	ctx, cancel := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.IgnoreCertErrors, chromedp.WSURLReadTimeout(2*time.Minute))...)
	t.Cleanup(cancel)
	tab, cancel := chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	testkit.NoError(t, chromedp.Do(tab, chromedp.Navigate(url)))
	var text string
	testkit.NoError(t, poll.Until(tab, 50*time.Millisecond, func(tab context.Context) (_ bool, err error) {
		text, err = chromedp.Run(tab, chromedp.Evaluate[string](`(b => b.hidden ? "" : (b.click(), b.textContent))(document.querySelector("button"))`))
		return text != "", err
	}))
	return text
}

func TestSetup_address(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	for _, tt := range []struct{ host, proto, want string }{
		{"localhost:8301", "", `"http://localhost:8301$1"`},
		{"localhost", "https", `"https://localhost$1"`},
		{"localhost:$(id)", "", `"https://xpd.example.com$1"`},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/setup?sdk=http", nil)
		r.Host = tt.host
		r.Header.Set("X-Forwarded-Proto", tt.proto)
		checkPageShows(t, b.sendRequest(r).Body.String(), tt.want, "my_experiment")
	}
	for _, query := range []string{"experiment=missing", "flag=missing", "sdk=../go"} {
		if code := b.get("/console/setup?" + query).Code; code != http.StatusNotFound {
			t.Errorf("%s: status %d, want 404", query, code)
		}
	}
}
