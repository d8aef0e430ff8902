package manual_test

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/manual"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func openBrowser(t *testing.T) context.Context {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.NoSandbox, chromedp.WSURLReadTimeout(2*time.Minute))...)
	t.Cleanup(cancel)
	tab, cancel := chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return tab
}

// The test opens the site through file: URLs, for which browsers have the strictest rules.
func TestSite_inChromium(t *testing.T) {
	t.Parallel()
	tab := openBrowser(t)
	home, err := manual.New(docs.Files).Write(t.TempDir())
	testkit.NoError(t, err)
	root := "file://" + filepath.Dir(home) + "/"
	evaluate := func(script string) string {
		result, err := chromedp.Run(tab, chromedp.Evaluate[string](script))
		testkit.NoError(t, err)
		return result
	}
	search := func(query string) []string {
		return strings.Fields(evaluate(fmt.Sprintf(`{
			const box = document.querySelector("input");
			box.value = %q;
			box.dispatchEvent(new Event("input"));
			[...document.querySelectorAll("#search-results a")].slice(0, 5).map((a) => a.getAttribute("href")).join(" ")
		}`, query)))
	}

	const markup = `<img src=x> & "zzzz"`
	testkit.NoError(t, chromedp.Do(tab, chromedp.EmulateViewport(400, 800), chromedp.Navigate(root+"search.html?q="+url.QueryEscape(markup))))
	if status := evaluate(`document.getElementById("search-status").textContent`); !strings.Contains(status, markup) {
		t.Errorf("the status %q does not show the query as text", status)
	}
	for query, want := range map[string]string{
		"XPD-D021":                            "reference/doctor-codes.html#xpd-d021",
		"point-in-time recovery":              "operations/pitr.html",
		"How do I delete a user's data? GDPR": "data/privacy.html",
		"sample ratio mismatch":               "experiments/data-quality.html",
		"split brain":                         "operations/failover.html",
		"pgbounc":                             "operations/endpoints.html",
		"mutually exclusive experiments":      "experiments/layers.html",
		"rotating certificates":               "operations/tls.html",
		"remove a variation":                  "experiments/rollouts.html#removing-a-treatment",
		"priority of the master node":         "operations/nodes.html",
		"swithcover":                          "operations/maintenance.html#switchover",
		"white list":                          "experiments/targeting.html#audience-segments",
		"winsorisation":                       "experiments/metrics.html#capping",
		"nodejs":                              "sdks/node.html",
		"--as-of":                             "reference/xpd-cli.html",
		"XPD_SINGLE_NODE":                     "reference/configuration.html",
		"release notes":                       "operations/upgrade-notes.html",
		"semver":                              "unsupported.html#semantic",
		"virtual IP":                          "unsupported.html#virtual-ip",
		"encryption at rest":                  "unsupported.html#encryption",
		"Azure backups":                       "unsupported.html#backups",
		"separate WAL disk":                   "unsupported.html#separate-wal-disk",
	} {
		results := search(query)
		if !slices.ContainsFunc(results, func(address string) bool { return strings.HasPrefix(address, want) }) {
			t.Errorf("the first results for %q are %q, which lack %s", query, results, want)
		}
	}
	for _, q := range readQuestions(t, "testdata/newcomers.txt") {
		if results := search(q.text); len(results) == 0 || !q.isAnsweredBy(results[0]) {
			t.Errorf("the results for %q are %q, want one of %q first", q.text, results, q.answers)
		}
	}
	for _, query := range []string{"", "the", `(*\`, "zzzzzzzz", "XPD-D999"} {
		if results := search(query); len(results) > 0 {
			t.Errorf("the query %q has the results %q, want none", query, results)
		}
	}
	checkQuestions(t, search)

	for _, page := range []string{"index.html", "quickstart.html", "experiments/console.html", "reference/pgctl-cli.html", "reference/benchmarks.html"} {
		testkit.NoError(t, chromedp.Do(tab, chromedp.Navigate(root+page)))
		if got := evaluate(`[document.documentElement.scrollWidth <= 400, document.querySelector("details").open].join()`); got != "true,false" {
			t.Errorf("%s on a phone: the page fits and the contents are open: %s, want true,false", page, got)
		}
		if got := evaluate(`String([...document.querySelectorAll("table")].filter((t) => t.scrollWidth > t.clientWidth).length)`); got != "0" {
			t.Errorf("%s on a phone: %s tables hide columns", page, got)
		}
	}
}

// checkQuestions requires answers to most questions of the development set, but not to all, because every new page shifts the ranking.
func checkQuestions(t *testing.T, search func(query string) []string) {
	t.Helper()
	const wantPercent = 85
	questions, answered := readQuestions(t, "testdata/questions.txt"), 0
	for _, q := range questions {
		if results := search(q.text); slices.ContainsFunc(results, q.isAnsweredBy) {
			answered++
		} else {
			t.Logf("no answer to %q in %s", q.text, results)
		}
	}
	if 100*answered < wantPercent*len(questions) {
		t.Errorf("the first five results answer %d of %d questions, want %d %%", answered, len(questions), wantPercent)
	}
}

// question is a query, with parts of the addresses that answer it.
type question struct {
	text    string
	answers []string
}

func (q question) isAnsweredBy(address string) bool {
	return slices.ContainsFunc(q.answers, func(answer string) bool { return strings.Contains(address, answer) })
}

func readQuestions(t *testing.T, file string) (questions []question) {
	t.Helper()
	for line := range strings.Lines(string(testkit.Must(os.ReadFile(file))(t))) {
		if text, answers, isQuestion := strings.Cut(line, " | "); isQuestion {
			questions = append(questions, question{text, strings.Fields(answers)})
		}
	}
	if len(questions) == 0 {
		t.Fatalf("%s has no questions", file)
	}
	return questions
}
