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

// editingScenario creates and edits definitions in the console with the keyboard, and checks their effect through the API.
type editingScenario struct {
	tab  context.Context //nolint:containedctx // it is the browser
	api  *client.Client
	root string
}

func checkEditing(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	api, err := cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	m := editingScenario{tab, api, root}
	for _, step := range []func(*testing.T){m.createSharedDefinitions, m.create, m.previewTreatments, m.retarget, m.lookUpUser, m.ship, m.factorial, m.upload} {
		step(t) // Each step needs the earlier steps.
	}
}

func (m editingScenario) do(t *testing.T, path string, acts ...act) {
	t.Helper()
	if err := chromedp.Do(m.tab, append([]act{chromedp.Navigate(m.root + path)}, acts...)...); err != nil {
		t.Fatal(err)
	}
}

// expectReason requests a user's treatment, and fails the test unless the treatment has the wanted reason.
func (m editingScenario) expectReason(t *testing.T, id, country string, want experiment.Reason, previews ...string) client.Treatment {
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

// fillAt fills in the field with the given ID. Use it instead of fill if several fields have the same label.
func fillAt(id, text string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := until(ctx, tab, id, settled+fmt.Sprintf(` && (document.getElementById(%q).ariaLabel = %[1]q, true)`, id)); err != nil {
			return err
		}
		_, err := fill(id, text)(ctx, tab)
		return err
	})
}

// accessibleIfAxe checks the page's accessibility only if XPD_AXE is set. A check takes seconds, so pages that consist of already checked
// components use this function instead of accessible.
func accessibleIfAxe(t *testing.T) act {
	t.Helper()
	if os.Getenv("XPD_AXE") == "" {
		return chromedp.Func(loaded)
	}
	return accessible(t)
}

// selectFile writes a file and selects it in the page's file field.
func selectFile(t *testing.T, name, content string) act {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return chromedp.SetUploadFiles(chromedp.CSS("#file"), []string{path})
}

func (m editingScenario) createSharedDefinitions(t *testing.T) {
	t.Helper()
	m.do(t, "metrics", press("New metric"), fill("Metric", "Returns"), fill("Event", "returned"), tick("lower is better"),
		tick("Add this metric to every new experiment"), fill("Role", "guardrail, auto-pause"), press("Preview changes"), see("The metric is added to every new experiment."), accessible(t),
		press("Save changes"), see("yes: guardrail, auto-pause"), accessibleIfAxe(t),

		press("Settings"), press("New domain"), fill("Name", "Autumn sale"), fill("Traffic share (%)", "20 %"), fill("Holdout (%)", "5"),
		tick("Also withhold shipped treatments"), press("Preview changes"),
		see("The domain autumn_sale contains 20 % of the users of everyone. The holdout has 5 % of these users"),
		press("Save changes"), see("The definition was saved."), accessible(t), press("Domains and holdouts"), see("20 % of everyone"), accessibleIfAxe(t),

		press("Users"), press("Segments"), press("New segment"), fill("Name", "Our staff"), press("Preview changes"), press("Save changes"),
		fill("IDs (one per line)", "anna\nbob"), press("Preview new list"), see("IDs added: 2"), press("Replace list"),
		see("the users on its ID list (2)"), accessible(t), press("Segments"), see("our_staff"), accessibleIfAxe(t),

		press("Excluded users"), fill("ID", "crawler-7"), fill("Reason", "a bot"), press("Exclude user"), see("The user is now excluded from all reports."), accessibleIfAxe(t),
		press("Include in reports crawler-7"), see("The user is included in reports again."),
	)
}

// create fills in the form with typical input, such as "50 %", which the console must accept at the first attempt.
func (m editingScenario) create(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Free Shipping Banner"), fill("Treatment", "No banner"), fill("Weight", "50 %"),
		fillAt("treatments[1].name", "Banner"), fillAt("treatments[1].weight", "50 %"), fill("Metric", "Orders"),
		press("Targeting, schedule and ramp"), fill("Targeting rule", `!segment("our_staff")`),
		press("Preview changes"), see("Of these, 50 % get No banner, 50 % get Banner."), see("by the key free_shipping_banner"), see("shared, in every new experiment"), accessible(t),
		press("Save draft"), press("Start experiment"), see("Start this experiment?"), press("Start experiment"), see("The experiment has started."),
	)
	m.expectReason(t, "bob", "DE", experiment.ReasonNotEligible)
	m.expectReason(t, "maker-1", "FR", experiment.ReasonAssigned)

	// A run keeps the definition of a shared metric that it started with. The edit also keeps the metric out of later experiments.
	m.do(t, "metrics/returns", fill("Metric type", "event count"), tick("Add this metric to every new experiment"), press("Preview changes"), press("Save changes"), see("The definition was saved."))
	m.do(t, "experiments/free_shipping_banner", see("has a newer definition"), see("Current: Share of users with a “returned” event"), accessibleIfAxe(t))
}

func (m editingScenario) previewTreatments(t *testing.T) {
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
	tester, colleague := m.expectReason(t, "bob", "DE", experiment.ReasonForced), m.expectReason(t, "anna", "DE", experiment.ReasonForced, link.Query().Get("xpd_preview"))
	if tester.Treatment != "banner" || colleague.Treatment != "no_banner" {
		t.Errorf("the tester gets %q, and a user with the preview link gets %q", tester.Treatment, colleague.Treatment)
	}
	m.do(t, "experiments/free_shipping_banner/testers", press("Remove bob"), see("an ordinary user again"))
	m.expectReason(t, "bob", "DE", experiment.ReasonNotEligible)
}

// retarget limits the running experiment to one country.
func (m editingScenario) retarget(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", fromMenu("Edit experiment"), fill("Targeting rule", `country = "DE"`), press("Preview changes"), see("Correct the following field"),
		fill("Targeting rule", "country == \"DE\"\n&& !segment(\"our_staff\")"), press("Preview changes"), see("Save and accept bias"), accessibleIfAxe(t),
		press("Save and start new run"), see("A new run has started."),
		fromMenu("Edit experiment"), press("Preview changes"), see("There are no changes to save"), // The line break in the rule must not count as a change.
		press("Add treatment"), fillAt("treatments[2].name", "Large banner"), press("Preview changes"), see("affects only new users"), press("Save changes"), see("The change was saved."))
	m.expectReason(t, "maker-1", "FR", experiment.ReasonNotEligible)
	if got := m.expectReason(t, "maker-2", "DE", experiment.ReasonAssigned); got.Run != 2 {
		t.Errorf("the user was assigned in run %d, want 2", got.Run)
	}
}

func (m editingScenario) lookUpUser(t *testing.T) {
	t.Helper()
	m.do(t, "customers", fill("ID", "maker-1"), press("Look up user"), see("depends on attributes"),
		press("Attributes that your application sends"), fill("Attributes (one per line)", "country: FR"), press("Look up with attributes"),
		see(`The unit does not match the targeting rule, because of country == "DE"`),
		press("Steps of Free Shipping Banner"), see("The last step determines the result."), accessible(t),
		press("Exclude this user from all reports"), fill("Reason", "a colleague"), press("Exclude user"), see("This user is excluded from all reports: “a colleague”."),
		press("Include in reports"), see("The user is included in reports again."))
}

// ship ships a treatment, and copies the experiment with a start in the future.
func (m editingScenario) ship(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", press("Ship or stop"), tick("Ship Banner"), tick("Everyone."), press("Apply decision"),
		press("Set-up and history"), see("All users get Banner now"), see("During the run, 100 %"),
		fromMenu("Copy experiment"), see("This is a copy of Free Shipping Banner"), fill("Name", "Banner, once more"), fill("Start", "2090-05-04T08:00"),
		press("Advanced settings (YAML)"), fill("Additional fields", "max_units: 5000\nbucketing:\n  metod: unleash"), press("Preview changes"), see("Line 3: metod"), accessibleIfAxe(t),
		fill("Additional fields", "max_units: 5000"), press("Preview changes"), see("but not before 4 May 2090, 08:00, up to a limit of 5,000"),
		press("Save draft"), press("Start experiment"), see("No user is enrolled before 4 May 2090, 08:00."))
	m.expectReason(t, "maker-1", "FR", experiment.ReasonShipped)
}

func (m editingScenario) factorial(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Tiles"), fill("Traffic share (%)", "50"), press("Multivariate test or A/A test"), press("Add factor"), fill("Parameter name", "tile_colour"),
		fill("Levels (one per line)", "red\nblue"), press("Add factor"), fillAt("factors[1].name", "tile_columns"), fillAt("factors[1].levels", "2\n3\n4"),
		press("Preview changes"), see("Generated 6 treatments"), see("16.7 % get blue-4"), press("Save draft"), press("Start experiment"), see("Start this experiment?"), press("Start experiment"),
		fromMenu("Edit experiment"), fill("Traffic share (%)", "80"), press("Targeting, schedule and ramp"), fill("End", "2024-01-31T18:00"),
		press("Preview changes"), see("50 % of the users → 80 % of the users"), press("Save changes"), see("Enrollment ended on 31 Jan 2024, 18:00"))
}

func (m editingScenario) upload(t *testing.T) {
	t.Helper()
	const orders = "Customer ID;Date;Total;Order ID\nmaker-2;31.01.2024 12:00;19,99;M1\n;31.01.2024 13:00;5,00;M2\n"
	m.do(t, "upload", accessibleIfAxe(t), selectFile(t, "orders.csv", orders), press("Preview import"), see("Column mapping for orders.csv"),
		fill("Currency of all amounts", "chf"), press("Preview import"), see("2 lines, of which 1 would be rejected"), accessible(t),
		press("Import file"), see("1 event stored"), see("Download the rejected lines"))
	m.do(t, "customers?id=maker-2", see("Ordered M1 for 19.99 CHF"))

	const file = "segments:\n  - key: our_staff\n    description: %s\n"
	m.do(t, "upload/definitions", selectFile(t, "shop.yaml", fmt.Sprintf(file, "All of us\n    rules: x")), press("Preview changes"), see("Line 4: rules"),
		fill("Or paste the contents", fmt.Sprintf(file, "All of us")), press("Preview changes"), see("change segment our_staff"), see(`"All of us"`), accessibleIfAxe(t), press("Apply"), see("Changes applied"))
	m.do(t, "segments/our_staff", see("All of us"))
}
