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
		tick("Every new experiment begins with it"), fill("Counts as", "pauses it on harm"), press("See what it does"), see("Every new experiment begins with it."), accessible(t),
		press("Save"), see("yes: pauses it on harm"), withAxe(t),

		press("Domains and holdouts"), press("New domain"), fill("Name", "Autumn sale"), fill("Share in percent", "20 %"), fill("Held out, in percent", "5"),
		tick("They do not get what is shipped"), press("See what it does"), see("The domain autumn_sale is 20 % of everyone. 5 % of them are held out"),
		press("Save"), see("It is saved."), accessible(t), press("Domains and holdouts"), see("20 % of everyone"), withAxe(t),

		press("Segments"), press("New segment"), fill("Name", "Our staff"), press("See what it does"), press("Save"),
		fill("Ids, a line each", "anna\nbob"), press("Replace the list"), see("the 2 on its list"), accessible(t), press("Segments"), see("our_staff"), withAxe(t),

		press("Left out"), fill("Id", "crawler-7"), fill("Why", "a bot"), press("Leave out"), see("No report counts this customer any more."), withAxe(t),
		press("Count again crawler-7"), see("Reports count this customer again."),
	)
}

// create types what people type, and is not refused once.
func (m maker) create(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Free Shipping Banner"), fill("Treatment", "No banner"), fill("Weight", "50 %"),
		fillAt("treatments[1].name", "Banner"), fillAt("treatments[1].weight", "50 %"), fill("Metric", "Orders"),
		press("Only some of them, or only for a time"), fill("Only who matches this rule", `!segment("our_staff")`),
		press("See what it does"), see("Of those 50 % get No banner, 50 % get Banner."), see("asks for it as free_shipping_banner"), see("shared, in every new experiment"), accessible(t),
		press("Save as a draft"), press("Start"), see("Start this experiment?"), press("Start"), see("It has started."),
	)
	m.gets(t, "bob", "DE", experiment.ReasonNotEligible)
	m.gets(t, "maker-1", "FR", experiment.ReasonAssigned)

	// The run keeps its definition of a shared metric. No later experiment of this test begins with it.
	m.do(t, "metrics/returns", fill("Measures", "how often"), tick("Every new experiment begins with it"), press("See what it does"), press("Save"), see("It is saved."))
	m.do(t, "experiments/free_shipping_banner", see("has a newer definition"), see("Here: Share of customers with a “returned” event"), withAxe(t))
}

func (m maker) tryOut(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", press("Try it out"), fill("Id of the user", "bob"), press("Add the tester"), see("The tester gets this treatment"),
		fill("Page of your shop", "shop.example/basket?size=2"), fill("Shows", "No banner"), press("Make the link"), see("Your link"), accessible(t))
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
	m.do(t, "experiments/free_shipping_banner/testers", press("Remove bob"), see("an ordinary customer again"))
	m.gets(t, "bob", "DE", experiment.ReasonNotEligible)
}

// retarget narrows an experiment that runs to a country.
func (m maker) retarget(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", press("Edit"), fill("Only who matches this rule", `country = "DE"`), press("See what it does"), see("Please look at"),
		fill("Only who matches this rule", "country == \"DE\"\n&& !segment(\"our_staff\")"), press("See what it does"), see("Change it all the same"), withAxe(t),
		press("Save it and begin a new run"), see("A new run has begun."),
		press("Edit"), press("See what it does"), see("This is as it was"), // with the line break in its rule
		press("Add a treatment"), fillAt("treatments[2].name", "Large banner"), press("See what it does"), see("only for those who come from now on"), press("Save the change"), see("The change is saved."))
	m.gets(t, "maker-1", "FR", experiment.ReasonNotEligible)
	if got := m.gets(t, "maker-2", "DE", experiment.ReasonAssigned); got.Run != 2 {
		t.Errorf("drawn in run %d, want 2", got.Run)
	}
}

func (m maker) customer(t *testing.T) {
	t.Helper()
	m.do(t, "customers", fill("Id", "maker-1"), press("Look up"), see("it depends"),
		press("What your shop sends along"), fill("Attributes, a line each", "country: FR"), press("Look up with these"), see(`Does not match its rule, because of country == "DE"`),
		press("Steps of Free Shipping Banner"), see("The last step decides."), accessible(t),
		press("Leave this customer out of all reports"), fill("Why", "a colleague"), press("Leave out"), see("No report counts this customer: “a colleague”."),
		press("Count again"), see("Reports count this customer again."))
}

// ship ends the experiment, and copies it for next year.
func (m maker) ship(t *testing.T) {
	t.Helper()
	m.do(t, "experiments/free_shipping_banner", press("Stop"), tick("Ship Banner"), tick("Everyone."), press("Stop"), see("All users get Banner now"), see("While it ran, 100 %"),
		press("Copy"), see("This is a copy of Free Shipping Banner"), fill("Name", "Banner, once more"), fill("From", "2090-05-04T08:00"),
		press("Anything else, as text"), fill("Further fields", "max_units: 5000\nbucketing:\n  metod: unleash"), press("See what it does"), see("Line 3: metod"), withAxe(t),
		fill("Further fields", "max_units: 5000"), press("See what it does"), see("but not before 4 May 2090, 08:00, until there are 5,000"),
		press("Save as a draft"), press("Start"), see("Nobody gets anything before 4 May 2090, 08:00."))
	m.gets(t, "maker-1", "FR", experiment.ReasonShipped)
}

func (m maker) factorial(t *testing.T) {
	t.Helper()
	m.do(t, "new-experiment", fill("Name", "Tiles"), fill("Share in percent", "50"), press("Several things at once, or all the same"), press("Add a factor"), fill("Value that varies", "tile_colour"),
		fill("Its levels", "red\nblue"), press("Add a factor"), fillAt("factors[1].name", "tile_columns"), fillAt("factors[1].levels", "2\n3\n4"),
		press("See what it does"), see("a treatment now, 6 in all"), see("16.7 % get blue-4"), press("Save as a draft"), press("Start"), see("Start this experiment?"), press("Start"),
		press("Edit"), fill("Share in percent", "80"), press("Only some of them, or only for a time"), fill("Until", "2024-01-31T18:00"),
		press("See what it does"), see("50 % of the units → 80 % of the units"), press("Save the change"), see("Its time is over: nobody has joined since 31 Jan 2024, 18:00"))
}

func (m maker) upload(t *testing.T) {
	t.Helper()
	const orders = "Customer ID;Date;Total;Order ID\nmaker-2;31.01.2024 12:00;19,99;M1\n;31.01.2024 13:00;5,00;M2\n"
	m.do(t, "upload", withAxe(t), pick(t, "orders.csv", orders), press("See how it is understood"), see("The columns of orders.csv"),
		fill("All amounts are in", "chf"), press("See how it is understood"), see("2 lines, of which 1 would be left out"), accessible(t),
		press("Import"), see("1 event stored"), see("Download these lines"))
	m.do(t, "customers?id=maker-2", see("Ordered M1 for 19.99 CHF"))

	const file = "segments:\n  - key: our_staff\n    description: %s\n"
	m.do(t, "upload/definitions", pick(t, "shop.yaml", fmt.Sprintf(file, "All of us\n    rules: x")), press("See what it does"), see("Line 4: rules"),
		fill("Or its text", fmt.Sprintf(file, "All of us")), press("See what it does"), see(`+ description: "All of us"`), withAxe(t), press("Make it so"), see("Done"))
	m.do(t, "segments/our_staff", see("All of us"))
}
