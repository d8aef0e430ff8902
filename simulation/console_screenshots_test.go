package simulation_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation"
)

// TestScreenshots takes the screenshots for the manual. Run it with make screenshots.
func TestScreenshots(t *testing.T) { //nolint:paralleltest // see faults_test.go
	dir := os.Getenv("XPD_SCREENSHOTS")
	if dir == "" {
		t.Skip("make screenshots runs this test")
	}
	tab := browse(t)
	cluster := dedicated(t, new(bed)).use(t)
	c, err := cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	samples, day := simulation.Samples(), func(ago int) string { return time.Now().AddDate(0, 0, -ago).Format(time.DateOnly) }
	samples[0].Name, samples[1].Name = "Checkout button", "Columns of the search"
	samples[0].Metrics = append(samples[0].Metrics, client.Metric{
		Key: "way_to_buy", Kind: experiment.MetricFunnel, Event: experiment.EventPurchase, Steps: &experiment.Steps{"session", "view"}, Observed: true,
	})
	err = errors.Join(createSampleResults(tab, c), simulation.Install(tab, c, samples), simulation.Furnish(tab, c, time.Now()))
	_, errNote := c.Notes().Put(tab, samples[0].Key, content.Note{ID: "sale", Text: "Winter sale: 20 % off everything", FirstDay: day(12), LastDay: day(10)})
	if err := errors.Join(err, errNote); err != nil {
		t.Fatal(err)
	}
	root := cluster.URLs()[0] + "/console/"
	for _, page := range []struct {
		name, path, text string
		height           int64
		scheme           string
	}{
		{"experiment", "experiments/ranking", "Secondary metrics", 900, "light"},
		{"breakdown", "experiments/checkout_button/breakdown?by=country", "as exploratory", 760, "light"},
		{"history", "experiments/checkout_button/history", "Winter sale", 600, "light"},
		{"overview", "experiments?sort=experiments.3.down", "healthy", 800, "light"},
		{"lessons", "overview/lessons", "Buyers: +", 900, "light"},
		{"power", "power?lift=10&experiment=checkout_button", "To detect a lift", 860, "light"},
		{"figures", "figures?experiment=checkout_button", "Sales in EUR", 660, "light"},
		{"new", "new-experiment?copy=checkout_button", "Add treatment", 800, "light"},
		{"customer", "customers?type=user&id=c-10042", "Checkout button", 700, "light"},
		{"domains", "domains", "outlet", 440, "light"},
		{"cluster", "cluster", "Healthy.", 560, "dark"},
	} {
		err := chromedp.Do(tab, chromedp.Navigate(root+page.path), see(page.text), chromedp.Func(loaded), chromedp.Func(picture),
			setColorScheme(page.scheme), chromedp.EmulateViewport(1400, page.height))
		if err != nil {
			t.Fatal(err)
		}
		image, err := chromedp.Run(tab, chromedp.CaptureScreenshot())
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "console-"+page.name+".png"), image, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
