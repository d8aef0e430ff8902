package console_test

import (
	"context"
	"encoding/csv"
	"html"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// newStoringShop returns a shop that stores every result, and has the experiment "large". The console's clock is five
// minutes ahead.
func newStoringShop(t *testing.T) (shop, *pgxpool.Pool) {
	t.Helper()
	pool := apitest.NewDB(t)
	s := newShopOn(t, pool, apitest.StoreResults)
	s.browser = newBrowser(t, s.service, func(o *console.Options) { o.Now = func() time.Time { return time.Now().Add(5 * time.Minute) } })
	_, err := s.api.Targets().PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 500}, 0)
	testkit.NoError(t, err)
	s.startInOwnLayer(t, "large", newBuyersMetric())
	s.recordProperty(t, daysAgo(2), "device", "phone", slices.Concat(s.exposeUsers(t, "large", "old", daysAgo(2), 30, 6), s.exposeUsers(t, "large", "new", daysAgo(2), 30, 9)))
	s.importEvents(t, newPurchase("visitor", "first", time.Now(), 1000, "EUR"))
	return s, pool
}

// findURL returns the URL that the first group of pattern matches in a page.
func (s shop) findURL(t *testing.T, path, pattern string) string {
	t.Helper()
	body := s.get(path).Body.String()
	found := regexp.MustCompile(pattern).FindStringSubmatch(body)
	if found == nil {
		t.Fatalf("%s lacks %s: %s", path, pattern, normalizeText(tags.ReplaceAllString(body, " ")))
	}
	return html.UnescapeString(found[1])
}

const recomputeLink = `href="([^"]+)">Recompute now`

func TestStoredResults_showTheirAgeAndCanBeRecomputed(t *testing.T) {
	t.Parallel()
	s, pool := newStoringShop(t)
	sendEvent := func() { // A result without newer data would be current.
		testkit.Must(pool.Exec(t.Context(), `
INSERT INTO event_intake (id, unit_key, occurred_at, received_at, type) VALUES (gen_random_uuid(), gen_random_uuid(), now(), now(), 'view')`))(t)
	}
	for _, page := range []string{
		"experiments/large?", "experiments/large/breakdown?by=device&", "experiments/large/history?", "figures?experiment=large&", "domains/everyone/result?",
	} {
		path := "/console/" + page + "wait=1"
		s.readPageText(path)
		sendEvent()
		first := s.findURL(t, path, recomputeLink) // The link identifies the result that the page shows.
		checkContains(t, s.readPageText(path), "Computed 5 minutes ago")
		if s.findURL(t, path, recomputeLink) != first {
			t.Errorf("%s does not show the stored result", page)
		}
		second := s.findURL(t, first+"&wait=1", recomputeLink)
		if sendEvent(); second == first {
			t.Errorf("%s was not recomputed", page)
		}
		if s.findURL(t, first+"&wait=1", recomputeLink) != second {
			t.Errorf("a reload recomputes %s again", page)
		}
	}

	planned := s.startInOwnLayer(t, "other", newBuyersMetric())
	planned.Key, planned.PlannedUnits = "planned", 1000
	s.startExperiment(t, planned)
	s.exposeUsers(t, "planned", "old", daysAgo(2), 3, 1)
	page := s.readPageText("/console/experiments/planned?wait=1")
	checkContains(t, page, "Computed 5 minutes ago")
	checkOmits(t, page, "Recompute now")
}

func TestStoredResults_sayThatNewerDataExists(t *testing.T) {
	t.Parallel()
	s, _ := newStoringShop(t)
	link, err := s.api.Links().Share(t.Context(), experiment.Link{Experiment: "large"})
	testkit.NoError(t, err)
	expect := func(want bool) {
		t.Helper()
		for _, page := range []string{
			"experiments/large?", "experiments/large/breakdown?by=device&", "experiments/large/history?", "figures?experiment=large&",
			"domains/everyone/result?", "shared?link=" + link.Secret + "&", "experiments?",
		} {
			if text := s.readPageText("/console/" + page + "wait=1"); strings.Contains(strings.ToLower(text), "newer data exists") != want {
				t.Errorf("%s should say that newer data exists: %t; its text is %s", page, want, text)
			}
		}
		for _, file := range []string{
			"experiments/large?download=result.csv", "experiments/large?download=buyers.csv", "experiments/large/history?download=days.csv",
			"figures/series.csv?experiment=large", "power?experiment=large&metric=buyers&lift=5&download=plans.csv",
		} {
			lines, err := csv.NewReader(s.get("/console/" + file).Body).ReadAll()
			testkit.NoError(t, err)
			column := slices.Index(lines[0], "Data as of")
			if column < 0 || strings.Contains(strings.Join(lines[1], ","), "Newer data exists") != want {
				t.Fatalf("%s should have the age, and say that newer data exists: %t; it has %q", file, want, lines)
			}
			if at, err := time.Parse(time.RFC3339, lines[1][column]); err != nil || at.After(time.Now()) {
				t.Errorf("%s is as of %q, want the time of the stored result", file, lines[1][column])
			}
		}
	}
	expect(false)
	s.importEvents(t, newPurchase("visitor", "second", daysAgo(1), 1000, "EUR"))
	expect(true)
}

func TestPendingResults_fillIn(t *testing.T) {
	t.Parallel()
	s, pool := newStoringShop(t)
	link, err := s.api.Links().Share(t.Context(), experiment.Link{Experiment: "large"})
	testkit.NoError(t, err)
	s.cookies["xpd_zone"] = "UTC"
	release := apitest.BlockReports(t, pool)
	polls := map[string]string{}
	for page, want := range map[string]string{
		"experiments/large":                     "9 of 30",
		"experiments/large/breakdown?by=device": "phone new 30 % 9 of 30",
		"experiments/large/history":             "Data table for buyers",
		"experiments/large/steps/stop":          "buyers",
		"figures?experiment=large":              "Sales in EUR",
		"shared?link=" + link.Secret:            "9 of 30",
	} {
		polls[s.findURL(t, "/console/"+page, `data-load="([^"]+)"`)] = want
	}
	const page = "/console/experiments/large"
	polls[s.findURL(t, page, `<noscript><meta http-equiv="refresh" content="2; url=([^"]+)"`)] = "9 of 30"
	polls[s.findURL(t, page+"?part=1", `(?s)data-again="([^"]+)".*being computed: \w`)] = "9 of 30"
	release()
	for path, want := range polls {
		checkContains(t, s.readPageText(path+"&wait=1"), want)
		checkOmits(t, s.get(path+"&wait=1").Body.String(), "data-again", "http-equiv")
	}

	recompute := s.findURL(t, page+"?wait=1", recomputeLink)
	s.exposeUsers(t, "large", "new", daysAgo(1), 1, 1)
	release = apitest.BlockReports(t, pool)
	checkContains(t, s.readPageText(recompute+"&part=1"), "being recomputed", "9 of 30")
	release()
	checkContains(t, s.readPageText(recompute+"&wait=1"), "10 of 31")
}

func TestPendingResults_inChromium(t *testing.T) {
	t.Parallel()
	tab := openChromium(t)
	s, pool := newStoringShop(t)
	server := httptest.NewServer(s.h)
	defer server.Close()
	awaitText := func(text string) chromedp.Action[chromedp.Void] {
		return awaitScript(t, `document.body.textContent.includes("`+text+`")`)
	}
	page := server.URL + "/console/experiments/large"
	release := apitest.BlockReports(t, pool)
	testkit.NoError(t, chromedp.Do(tab, awaitScript(t, `location.href = "`+page+`", true`), awaitScript(t, `document.querySelector("[data-again*='poll=2']") !== null`)))
	release()
	testkit.NoError(t, chromedp.Do(tab, awaitText("9 of 30"), awaitText("Computed 5 minutes ago")))

	s.exposeUsers(t, "large", "new", daysAgo(1), 1, 1)
	release = apitest.BlockReports(t, pool)
	testkit.NoError(t, chromedp.Do(tab, awaitScript(t, `document.querySelector(".result-age a").click(), true`), awaitText("being recomputed")))
	release()
	testkit.NoError(t, chromedp.Do(tab, awaitText("10 of 31")))

	release = apitest.BlockReports(t, pool)
	testkit.NoError(t, chromedp.Do(tab, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		return err
	}), chromedp.Navigate(page+"/history"), awaitText("being computed")))
	release()
	testkit.NoError(t, chromedp.Do(tab, awaitText("Data table"), awaitScript(t, `location.search.includes("poll=")`)))
}
