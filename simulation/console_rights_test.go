package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// rolesScenario signs in users with different roles, one after the other in one tab, on a cluster that requires tokens.
type rolesScenario struct {
	t       *testing.T
	tab     context.Context //nolint:containedctx // it is the browser
	cluster *localcluster.Cluster
	root    string
}

func (c rolesScenario) do(acts ...act) {
	c.t.Helper()
	if err := chromedp.Do(c.tab, acts...); err != nil {
		c.t.Fatal(err)
	}
}

// check checks the page's accessibility, and saves screenshots if XPD_PICTURES names a directory.
func (c rolesScenario) check(name string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		for _, width := range []int64{400, 1400} {
			if dir := os.Getenv("XPD_PICTURES"); dir != "" {
				err := chromedp.Do(ctx, chromedp.Func(loaded), chromedp.EmulateViewport(width, 700))
				picture, errShot := chromedp.FullScreenshot(100)(ctx, tab)
				if err := errors.Join(err, errShot, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), picture, 0o600)); err != nil {
					return err
				}
			}
		}
		return chromedp.Do(ctx, chromedp.Func(loaded), accessible(c.t))
	})
}

func forgetCookies(ctx context.Context, tab *chromedp.Target) error {
	_, err := cdp.Call(ctx, tab, network.ClearBrowserCookies, cdp.Empty{})
	return err
}

// signIn opens a page, signs in with the token, and waits until the page shows the text.
func (c rolesScenario) signIn(token, page, text string) {
	c.t.Helper()
	c.do(chromedp.Func(forgetCookies), chromedp.Navigate(c.root+page), see("Times are in Europe/Berlin."), fill("Token", token), press("Sign in"), see(text))
}

func (c rolesScenario) read(script string) string {
	c.t.Helper()
	var text string
	c.do(chromedp.Func(loaded), chromedp.Func(func(ctx context.Context, tab *chromedp.Target) (err error) {
		text, err = chromedp.Evaluate[string](script)(ctx, tab)
		return err
	}))
	return text
}

// expectControls checks that the page has links or buttons with all of the names, or with none of the names if wanted is false.
func (c rolesScenario) expectControls(wanted bool, names ...string) {
	c.t.Helper()
	all := c.read(`"|" + [...document.querySelectorAll(":is(a, button):not(thead *)")].map((e) => e.textContent.trim()).join("|") + "|"`)
	for _, name := range names {
		if strings.Contains(all, "|"+name+"|") != wanted {
			c.t.Errorf("the page has the control %q: %t, want the opposite; its controls are %s", name, !wanted, all)
		}
	}
}

func (c rolesScenario) makeToken(name string, choose act) string {
	c.t.Helper()
	c.do(press("New token"), fill("Name", name), choose, press("Create token"), see("Token created for "+name))
	defer c.do(press("Back to tokens"))
	return c.read(`document.activeElement.value`)
}

func checkPermissions(tab context.Context, t *testing.T, _ *localcluster.Cluster, _ string) {
	t.Helper()
	cluster := dedicated(t, &bed{tune: func(o *localcluster.Options) { o.Secure, o.Nodes = true, 2 }}).use(t) //nolint:contextcheck // it is stopped after the test
	c := rolesScenario{t, tab, cluster, cluster.URLs()[0] + "/console/"}
	c.do(chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error { // The browser does not trust the cluster's CA.
		_, err := cdp.Call(ctx, tab, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
		return err
	}))
	defer c.do(chromedp.Navigate("about:blank"), chromedp.Func(forgetCookies)) // Cookies ignore the port, so they would reach the next cluster.
	c.createDraftsForApproval()

	c.signIn(cluster.Token(), "access", "New token")
	viewer := c.makeToken("vic", tick("View all results"))
	owner := c.makeToken("olga", fill("Edit only experiments of these owners", "Pricing team"))
	experimenter := c.makeToken("eva", tick("Edit all experiments"))
	c.do(press("New token"), c.check("tokens"), press("Console users"), press("Set a user's roles"), fill("Name", "ann@shop.example"), tick("View all results"),
		press("Save roles"), see("The change was saved and takes effect"), see("ann@shop.example"), c.check("people"))

	c.signIn(owner, "experiments", "waiting for your approval")
	c.do(press("Approvals 1 waiting for you"), holds(`document.querySelectorAll("article").length === 1`), c.check("inbox"), press("Open the experiment dearer"),
		c.check("second-person"), fill("Review comment", "the price is right"), press("Approve version 1"), see("olga approved version 1"),
		chromedp.Navigate(c.root+"experiments/dearer/steps/start"), see("requires another user's approval"),
		chromedp.Navigate(c.root+"experiments/banner"), see("Owner: Marketing"))
	c.expectControls(false, "Start experiment", "Edit experiment")

	c.signIn(experimenter, "experiments/dearer", "the price is right")
	c.do(press("Start experiment"), see("Start this experiment?"), press("Start experiment"), see("The experiment has started."))
	c.expectControls(true, "Users", "Ship or stop", "Edit experiment")
	c.expectControls(false, "Cluster")
	buyer, err := simulateShoppers(tab, cluster, "dearer")
	if err != nil {
		t.Fatal(err)
	}
	c.do(chromedp.Navigate(c.root+"customers?type=user&id="+buyer), see("Ordered for 17.99 EUR"),
		chromedp.Navigate(c.root+"experiments/dearer"), fromMenu("Share results"), fill("Recipient", "the board"), press("Create link"), see("Link created"))
	link := c.read(`document.activeElement.value`)
	c.do(c.check("links"))

	c.signIn(viewer, "experiments/dearer", "new beats old on buyers")
	c.expectControls(false, "Ship or stop", "Pause experiment", "Switch off", "Edit experiment", "Copy experiment", "Share results", "Cluster")
	c.do(chromedp.Navigate(c.root+"experiments/dearer/steps/stop"), see("Permission denied"),
		chromedp.Func(forgetCookies), chromedp.Navigate(link), see("new beats old on buyers"), see("Times are in Europe/Berlin."), c.check("shared"))
	c.expectControls(false, "Experiments", "Time series", "Ship or stop")

	c.signIn(cluster.Token(), "experiments/dearer/links", "the board")
	c.do(press("Revoke link: the board"), see("The link was revoked."), chromedp.Navigate(link), see("This link is no longer valid"))
	c.checkTokensWithoutPostgres()
}

// createDraftsForApproval creates two drafts with different owners in a domain that requires approval.
func (c rolesScenario) createDraftsForApproval() {
	c.t.Helper()
	api, err := c.cluster.Client(access.RoleExperimenter)
	if err != nil {
		c.t.Fatal(err)
	}
	all := []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
	_, err = api.Targets().PutDomain(c.tab, experiment.Domain{Key: "prices", Slots: all, SecondPerson: true}, 0)
	for key, owner := range map[string]string{"dearer": "Pricing team", "banner": "Marketing"} {
		_, errLayer := api.Targets().CreateLayer(c.tab, experiment.Layer{Key: key, UnitType: "user", Domain: "prices"})
		_, errDraft := api.CreateExperiment(c.tab, experiment.Definition{
			Key: key, Layer: key, Owner: owner, Slots: all,
			Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 1}},
			Metrics:    []experiment.Metric{{Key: "buyers", Kind: experiment.MetricConversion, Event: experiment.EventPurchase}},
		})
		err = errors.Join(err, errLayer, errDraft)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// checkTokensWithoutPostgres creates and revokes a DBA's token while the primary is fenced and no standby can be promoted.
func (c rolesScenario) checkTokensWithoutPostgres() {
	c.t.Helper()
	primary, err := c.cluster.Primary(c.tab)
	if err == nil {
		_, err = pgctl(c.tab, c.cluster.Env(), "fence", string(primary), "--yes")
	}
	if err != nil {
		c.t.Fatal(err)
	}
	if conn, err := c.cluster.Admin(c.tab, primary); err == nil {
		c.t.Fatalf("PostgreSQL still runs: %v", conn.Close(c.tab))
	}
	c.do(chromedp.Navigate(c.root + "access"))
	env := []string{"PGCTL_SERVER=" + c.cluster.URLs()[0], "PGCTL_CA=" + c.cluster.CAFile(), "PGCTL_TOKEN=" + c.makeToken("dan", tick("View and manage the cluster"))}
	if out, err := pgctl(c.tab, env, "audit"); err != nil || !strings.Contains(out, "make the token dan") {
		c.t.Errorf("pgctl audit with the new token: %v\n%s", err, out)
	}
	c.do(press("Revoke dan"), see("Revoke the token dan?"), c.check("revoke"), press("Revoke token"), see("The token was revoked."))
	if out, err := pgctl(c.tab, env, "audit"); err == nil || !strings.Contains(out, "revoked") {
		c.t.Errorf("pgctl audit with the revoked token: %v\n%s", err, out)
	}
}
