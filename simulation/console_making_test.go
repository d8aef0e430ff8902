package simulation_test

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// maker makes and changes things with the keyboard, and asks as a shop does what has come of it.
type maker struct {
	tab  context.Context //nolint:containedctx // it is the browser
	api  *client.Client
	root string
}

func makingRows(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	api, err := cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	m := maker{tab, api, root}
	for _, row := range []func(*testing.T){m.library, m.create, m.tryOut, m.retarget, m.customer, m.ship, m.factorial, m.upload} {
		row(t) // each builds on those before
	}
}

func (m maker) do(t *testing.T, path string, acts ...act) {
	t.Helper()
	if err := chromedp.Do(m.tab, append([]act{chromedp.Navigate(m.root + path)}, acts...)...); err != nil {
		t.Fatal(err)
	}
}

// gets fails unless a shop is given a reason for a user.
func (m maker) gets(t *testing.T, id, country string, want experiment.Reason, previews ...string) client.Treatment {
	t.Helper()
	answers, err := m.api.TreatmentsOfMany(m.tab, []client.Question{{
		Unit: client.Unit{Type: "user", ID: id}, Attributes: map[string]any{"country": country}, Experiments: []string{"free_shipping_banner"}, Previews: previews,
	}})
	if err != nil {
		t.Fatal(err)
	}
	got := answers[0].Treatment("free_shipping_banner")
	if got.Reason != want {
		t.Fatalf("%s from %s gets %+v, want the reason %s", id, country, got, want)
	}
	return got
}

// fillAt is fill for one of several fields with the same label.
func fillAt(id, text string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := until(ctx, tab, id, settled+fmt.Sprintf(` && (document.getElementById(%q).ariaLabel = %[1]q, true)`, id)); err != nil {
			return err
		}
		_, err := fill(id, text)(ctx, tab)
		return err
	})
}

// withAxe is accessible for pages that are made of the same parts as others: each check takes seconds.
func withAxe(t *testing.T) act {
	t.Helper()
	if os.Getenv("XPD_AXE") == "" {
		return chromedp.Func(loaded)
	}
	return accessible(t)
}

// pick gives a file to a field, as the system's own dialogue does.
func pick(t *testing.T, name, content string) act {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return chromedp.SetUploadFiles(chromedp.CSS("#file"), []string{path})
}

func (m maker) library(t *testing.T) {
	t.Helper()
	m.do(t, "metrics", press("New metric"), fill("Metric", "Returns"), fill("Event", "returned"), tick("lower is better"),
		tick("Add this metric to every new experiment"), fill("Role", "guardrail, auto-pause"), press("Preview changes"), see("The metric is added to every new experiment."), accessible(t),
		press("Save changes"), see("yes: guardrail, auto-pause"), withAxe(t),

		press("Settings"), press("New domain"), fill("Name", "Autumn sale"), fill("Traffic share (%)", "20 %"), fill("Holdout (%)", "5"),
		tick("Also withhold shipped treatments"), press("Preview changes"),
		see("The domain autumn_sale contains 20 % of the units of everyone. The holdout has 5 % of these units"),
		press("Save changes"), see("The definition was saved."), accessible(t), press("Domains and holdouts"), see("20 % of everyone"), withAxe(t),

		press("Users"), press("Segments"), press("New segment"), fill("Name", "Our staff"), press("Preview changes"), press("Save changes"),
		fill("IDs (one per line)", "anna\nbob"), press("Preview new list"), see("IDs added: 2"), press("Replace list"),
		see("the units on its ID list (2)"), accessible(t), press("Segments"), see("our_staff"), withAxe(t),

		press("Excluded users"), fill("ID", "crawler-7"), fill("Reason", "a bot"), press("Exclude user"), see("The user is now excluded from all reports."), withAxe(t),
		press("Include in reports crawler-7"), see("The user is included in reports again."),
	)
}

// create types what people type, and is not refused once.
func (m maker) create(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Free Shipping Banner"), fill("Treatment", "No banner"), fill("Weight", "50 %"),
		fillAt("treatments[1].name", "Banner"), fillAt("treatments[1].weight", "50 %"), fill("Metric", "Orders"),
		press("Targeting, schedule and ramp"), fill("Targeting rule", `!segment("our_staff")`),
		press("Preview changes"), see("Of these, 50 % get No banner, 50 % get Banner."), see("by the key free_shipping_banner"), see("shared, in every new experiment"), accessible(t),
		press("Save draft"), press("Start experiment"), see("Start this experiment?"), press("Start experiment"), see("The experiment has started."),
	)
	m.gets(t, "bob", "DE", experiment.ReasonNotEligible)
	m.gets(t, "maker-1", "FR", experiment.ReasonAssigned)

	// The run keeps its definition of a shared metric. No later experiment of this test begins with it.
	m.do(t, "metrics/returns", fill("Metric type", "event count"), tick("Add this metric to every new experiment"), press("Preview changes"), press("Save changes"), see("The definition was saved."))
	m.do(t, "experiments/free_shipping_banner", see("has a newer definition"), see("Current: Share of users with a “returned” event"), withAxe(t))
}

func (m maker) tryOut(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", fromMenu("Preview treatments"), fill("ID of the user", "bob"), press("Add tester"), see("The tester gets this treatment"),
		fill("Page URL", "shop.example/basket?size=2"), fill("Treatment", "No banner"), press("Create link"), see("Link created"), accessible(t))
	text, err := chromedp.Run(m.tab, chromedp.Evaluate[string](`document.getElementById("link").value`))
	if err != nil {
		t.Fatal(err)
	}
	link, err := url.Parse(text)
	if err != nil || link.Host != "shop.example" || link.Query().Get("size") != "2" {
		t.Fatalf("the link is %q: %v", text, err)
	}
	tester, colleague := m.gets(t, "bob", "DE", experiment.ReasonForced), m.gets(t, "anna", "DE", experiment.ReasonForced, link.Query().Get("xpd_preview"))
	if tester.Treatment != "banner" || colleague.Treatment != "no_banner" {
		t.Errorf("the tester gets %q, and who follows the link %q", tester.Treatment, colleague.Treatment)
	}
	m.do(t, "experiments/free_shipping_banner/testers", press("Remove bob"), see("an ordinary user again"))
	m.gets(t, "bob", "DE", experiment.ReasonNotEligible)
}

// retarget narrows an experiment that runs to a country.
func (m maker) retarget(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", fromMenu("Edit experiment"), fill("Targeting rule", `country = "DE"`), press("Preview changes"), see("Correct the following field"),
		fill("Targeting rule", "country == \"DE\"\n&& !segment(\"our_staff\")"), press("Preview changes"), see("Save and accept bias"), withAxe(t),
		press("Save and start new run"), see("A new run has started."),
		fromMenu("Edit experiment"), press("Preview changes"), see("There are no changes to save"), // with the line break in its rule
		press("Add treatment"), fillAt("treatments[2].name", "Large banner"), press("Preview changes"), see("affects only new units"), press("Save changes"), see("The change was saved."))
	m.gets(t, "maker-1", "FR", experiment.ReasonNotEligible)
	if got := m.gets(t, "maker-2", "DE", experiment.ReasonAssigned); got.Run != 2 {
		t.Errorf("drawn in run %d, want 2", got.Run)
	}
}

func (m maker) customer(t *testing.T) {
	t.Helper()
	m.do(t, "customers", fill("ID", "maker-1"), press("Look up user"), see("depends on attributes"),
		press("Attributes that your application sends"), fill("Attributes (one per line)", "country: FR"), press("Look up with attributes"),
		see(`The unit does not match the targeting rule, because of country == "DE"`),
		press("Steps of Free Shipping Banner"), see("The last step determines the result."), accessible(t),
		press("Exclude this user from all reports"), fill("Reason", "a colleague"), press("Exclude user"), see("This user is excluded from all reports: “a colleague”."),
		press("Include in reports"), see("The user is included in reports again."))
}

// ship ends the experiment, and copies it for next year.
func (m maker) ship(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", press("Ship or stop"), tick("Ship Banner"), tick("Everyone."), press("Apply decision"),
		press("Set-up and history"), see("All users get Banner now"), see("During the run, 100 %"),
		fromMenu("Copy experiment"), see("This is a copy of Free Shipping Banner"), fill("Name", "Banner, once more"), fill("Start", "2090-05-04T08:00"),
		press("Advanced settings (YAML)"), fill("Additional fields", "max_units: 5000\nbucketing:\n  metod: unleash"), press("Preview changes"), see("Line 3: metod"), withAxe(t),
		fill("Additional fields", "max_units: 5000"), press("Preview changes"), see("but not before 4 May 2090, 08:00, up to a limit of 5,000"),
		press("Save draft"), press("Start experiment"), see("No unit is enrolled before 4 May 2090, 08:00."))
	m.gets(t, "maker-1", "FR", experiment.ReasonShipped)
}

func (m maker) factorial(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Tiles"), fill("Traffic share (%)", "50"), press("Multivariate test or A/A test"), press("Add factor"), fill("Parameter name", "tile_colour"),
		fill("Levels (one per line)", "red\nblue"), press("Add factor"), fillAt("factors[1].name", "tile_columns"), fillAt("factors[1].levels", "2\n3\n4"),
		press("Preview changes"), see("Generated 6 treatments"), see("16.7 % get blue-4"), press("Save draft"), press("Start experiment"), see("Start this experiment?"), press("Start experiment"),
		fromMenu("Edit experiment"), fill("Traffic share (%)", "80"), press("Targeting, schedule and ramp"), fill("End", "2024-01-31T18:00"),
		press("Preview changes"), see("50 % of the units → 80 % of the units"), press("Save changes"), see("Enrollment ended on 31 Jan 2024, 18:00"))
}

func (m maker) upload(t *testing.T) {
	t.Helper()
	const orders = "Customer ID;Date;Total;Order ID\nmaker-2;31.01.2024 12:00;19,99;M1\n;31.01.2024 13:00;5,00;M2\n"
	m.do(t, "upload", withAxe(t), pick(t, "orders.csv", orders), press("Preview import"), see("Column mapping for orders.csv"),
		fill("Currency of all amounts", "chf"), press("Preview import"), see("2 lines, of which 1 would be rejected"), accessible(t),
		press("Import file"), see("1 event stored"), see("Download the rejected lines"))
	m.do(t, "customers?id=maker-2", see("Ordered M1 for 19.99 CHF"))

	const file = "segments:\n  - key: our_staff\n    description: %s\n"
	m.do(t, "upload/definitions", pick(t, "shop.yaml", fmt.Sprintf(file, "All of us\n    rules: x")), press("Preview changes"), see("Line 4: rules"),
		fill("Or paste the contents", fmt.Sprintf(file, "All of us")), press("Preview changes"), see(`+ description: "All of us"`), withAxe(t), press("Apply"), see("Changes applied"))
	m.do(t, "segments/our_staff", see("All of us"))
}
