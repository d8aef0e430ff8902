package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// checkResults checks the common tasks with results: reading, annotating, downloading, breaking down and planning.
func checkResults(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	c, err := cluster.Client()
	if err == nil {
		err = createSampleResults(tab, c)
	}
	if err != nil {
		t.Fatal(err)
	}
	day, page, files := time.Now().AddDate(0, 0, -6).Format(time.DateOnly), root+"experiments/", t.TempDir()
	for _, row := range []struct {
		name string
		acts []act
	}{
		{"counts and the expected time to a result", []act{
			chromedp.Navigate(page + "delivery"), see("No winner yet on Buyers"), see("140 of 700"), see("with imported users from"),
			see("the test reaches 80 % power at about"), see("new users a day"), see("at 80 % power"),
		}},
		{"a note with its day in the charts", []act{
			press("New note"), fill("Note", "The newsletter went out"), fill("First day", day), press("Add note"), see("Remove"), accessible(t),
			chromedp.Navigate(page + "delivery/history"), see("The newsletter went out"), holds(`document.querySelector("figure .noted") !== null`),
			chromedp.Navigate(root + "figures?experiment=delivery"), see("dot: today so far"), see("The newsletter went out"),
		}},
		{"download a result", []act{
			saveTo(files), chromedp.Navigate(page + "delivery"), press("as CSV"), saved(files, "delivery-result.csv", "Tomorrow,,23%,,700,161"),
			press("for Excel"), saved(files, "delivery-result.xlsx", "PK"),
		}},
		{"by device, by country, by any property, by days", []act{
			press("Breakdowns"), press("device"), see("Results by device"), see("mobile"), see("112 of 350"), see("The effect of “Tomorrow” on Buyers depends on device"), accessible(t),
			press("Value"), holds(`document.querySelector("tbody tr").innerText.includes("49 of 350")`),
			press("country"), see("There is no evidence that the effect of “Tomorrow” on Buyers depends on country"),
			fill("Dimension", "planet"), press("Show breakdown"), see(`has the property "planet"`),
			press("first 7 days"), see("Day 7"), press("Sales"), see("0.00 EUR"), see("Day 7"),
		}},
		{"factor effects", []act{chromedp.Navigate(page + "look"), see("Factor effects"), see("green vs. blue"), see("+15 points"), accessible(t)}},
		{"another baseline", []act{press("green_small"), see("Chance to beat baseline"), holds(`/blue_small\s+24\s%/.test(document.querySelector(".scorecard").innerText)`)}},
		{"five metrics and two treatments beside the control fit on one screen", []act{
			chromedp.EmulateViewport(1400, 900), chromedp.Navigate(page + "ranking"), see("Secondary metrics"),
			holds(`document.querySelectorAll(".scorecard .range").length === 10 && document.querySelector(".scorecard").getBoundingClientRect().bottom <= 900`), accessible(t),
		}},
		{"power", []act{
			chromedp.Navigate(root + "overview"), press("Sample size calculator"), fill("Minimum detectable effect", "ten"), press("Calculate sample size"), see("Enter a number"),
			fill("Minimum detectable effect", "10 %"), fill("New users per day", "5 000"), fill("Baseline conversion rate", "4"), press("Calculate sample size"), see("78,950"), accessible(t),
			fill("New users per day", ""), fill("Baseline conversion rate", ""), fill("Reference experiment", "delivery"), press("Calculate sample size"), see("control conversion rate of 20 %"),
		}},
		{"all running experiments, and last year's", []act{
			chromedp.Navigate(root + "overview"), see("Parameter delivery"), see("in about"), see("edited during the run"), accessible(t),
			press("Last year"), see("had a significant result"), see("Bigger pictures"), see("Buyers: +"), accessible(t),
		}},
		{"a holdout's result", []act{press("Holdout of outlet"), see("“With experiments” beats “Holdout”"), accessible(t)}},
		{"the verdict after a biasing edit", []act{
			chromedp.Navigate(page + "narrowed"), see("Unreliable result"), see("The targeting rule changed"), holds(`!/The result is valid|eligible/.test(document.body.innerText)`),
		}},
		{"after the end date", []act{chromedp.Navigate(page + "over"), holds(`/ended/.test(document.querySelector("h1").innerText)`)}},
		{"counts above the list", []act{
			chromedp.Navigate(root + "experiments"), fill("Owner", "Team Results"), press("Filter"), see("All 6"), see("Not archived 5"), press("All 6"), see("Bigger pictures"),
			press("Experiment"), holds(`document.querySelector("tbody tr").innerText.startsWith("Autumn banner")`),
		}},
	} {
		if err := chromedp.Do(tab, row.acts...); err != nil {
			t.Fatalf("%s: %v", row.name, err)
		}
	}
}

// holds waits until the page has loaded and the script returns true.
func holds(script string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		return until(ctx, tab, script, settled+" && "+script)
	})
}

func saveTo(dir string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir})
		return err
	})
}

// saved waits until a downloaded file contains the text.
func saved(dir, name, text string) act {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		var has []byte
		if poll.Until(ctx, 30*time.Millisecond, func(context.Context) (bool, error) {
			has, _ = os.ReadFile(filepath.Join(dir, name)) // The file may not exist yet.
			return strings.Contains(string(has), text), nil
		}) != nil {
			return fmt.Errorf("%s does not contain %q: %q", name, text, has)
		}
		return nil
	})
}

// trial is an experiment with imported users from the last two weeks. Half of the users have the device "mobile".
type trial struct {
	client.Definition

	each   int      // the number of users in each treatment
	buyers [][2]int // for each treatment, the percentage of buyers among mobile users and among desktop users
}

func newTrial(key, name string, each int, buyers ...[2]int) trial {
	value := func(text string) map[string]experiment.Value {
		return map[string]experiment.Value{key: experiment.StringValue(text)}
	}
	return trial{client.Definition{
		Key: key, Name: name, Layer: key, Owner: "Team Results", Slots: []client.Slots{{To: experiment.SlotCount}}, Eligible: `shop == "results"`,
		Treatments: []client.Arm{
			{Key: "old", Name: "As it was", Control: true, Weight: 1, Values: value("old")}, {Key: "new", Name: "Tomorrow", Weight: 1, Values: value("new")},
		},
		Metrics: []client.Metric{
			{Key: "buyers", Name: "Buyers", Kind: experiment.MetricConversion, Event: "purchase"}, {Key: "sales", Name: "Sales", Kind: experiment.MetricSales, Event: "purchase"},
		},
	}, each, buyers}
}

func (e trial) run(ctx context.Context, c *client.Client) error {
	if err := simulation.Install(ctx, c, []client.Definition{e.Definition}); err != nil || e.each == 0 {
		return err
	}
	in, events := client.AssignmentImport{Experiment: e.Key, UnitType: "user", Exposed: true}, client.EventImport{UnitType: "user"}
	for j, treatment := range e.Treatments {
		for i := range e.each {
			unit, at := fmt.Sprint(e.Key, "-", j, "-", i), time.Now().Add(-time.Hour-time.Duration(i*37%e.each)*14*24*time.Hour/time.Duration(e.each))
			in.Rows = append(in.Rows, client.ImportedAssignment{Unit: unit, Treatment: treatment.Key, AssignedAt: at})
			with := map[string]experiment.Value{
				"device": experiment.StringValue([]string{"mobile", "desktop"}[i%2]), "country": experiment.StringValue([]string{"DE", "FR", "PL"}[i%3]),
			}
			events.Rows = append(events.Rows, client.ImportedEvent{ID: uuid.NewString(), Unit: unit, Type: "session", OccurredAt: at, Properties: with})
			if i/2%50*2 < e.buyers[j][i%2] {
				events.Rows = append(events.Rows, purchaseOf(unit, at.Add(time.Minute), 1500+i*13%3000))
			}
		}
	}
	_, err := c.ImportAssignments(ctx, in)
	_, errEvents := c.ImportEvents(ctx, events)
	return errors.Join(err, errEvents)
}

func purchaseOf(unit string, at time.Time, cents int) client.ImportedEvent {
	return client.ImportedEvent{ID: uuid.NewString(), Unit: unit, Type: "purchase", OccurredAt: at, ItemsTotal: new(int64(cents)), Currency: "EUR"}
}

// createSampleResults creates an experiment for each state that a result can have, and a holdout.
func createSampleResults(ctx context.Context, c *client.Client) error {
	delivery := newTrial("delivery", "Promise of delivery", 700, [2]int{14, 26}, [2]int{32, 14})
	narrowed, won := newTrial("narrowed", "Free returns", 200, [2]int{10, 10}, [2]int{40, 40}), newTrial("pictures", "Bigger pictures", 200, [2]int{10, 10}, [2]int{40, 40})
	over, rival := newTrial("over", "Autumn banner", 0), newTrial("rival", "Delivery by the hour", 0)
	over.End, rival.Treatments = new(time.Now().Add(-time.Hour)), delivery.Treatments
	look := newTrial("look", "Look of the button", 200, [2]int{10, 10}, [2]int{12, 12}, [2]int{24, 24}, [2]int{28, 28})
	look.Treatments, look.Metrics, look.Factors = nil, look.Metrics[:1], []experiment.Factor{{Name: "colour"}, {Name: "size"}}
	for i, levels := range [][]string{{"blue", "green"}, {"small", "large"}} {
		look.Factors[i].Levels = []experiment.Value{experiment.StringValue(levels[0]), experiment.StringValue(levels[1])}
	}
	for i := range 4 {
		colour, size := look.Factors[0].Levels[i/2], look.Factors[1].Levels[i%2]
		look.Treatments = append(look.Treatments, client.Arm{
			Key: fmt.Sprint(colour.Any(), "_", size.Any()), Control: i == 0, Weight: 1, Values: map[string]experiment.Value{"colour": colour, "size": size},
		})
	}
	for _, e := range []trial{delivery, narrowed, won, over, rival, look, fiveMetrics()} {
		if err := e.run(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", e.Key, err)
		}
	}
	narrowed.Eligible += ` && country == "DE"`
	_, errEdit := c.ReviseExperiment(experiment.WithNote(ctx, experiment.Note{AcceptBias: true}), narrowed.Definition, 2)
	_, errStop := c.StopExperiment(ctx, won.Key, experiment.Outcome{Ship: "new"}, 0)
	_, errArchive := c.MoveExperiment(ctx, won.Key, client.Archive, 0)
	return errors.Join(errEdit, errStop, errArchive, createHoldout(ctx, c))
}

// fiveMetrics returns an experiment with goals, a guardrail and secondary metrics, and two treatments beside the control.
func fiveMetrics() trial {
	e := newTrial("ranking", "Search ranking", 1000, [2]int{20, 20}, [2]int{24, 24}, [2]int{32, 30})
	e.Owner, e.Tags, e.Description = "Search team", []string{"search", "ranking"}, "Ranks results by recent sales or by each user's history."
	e.Treatments[0].Name, e.Treatments[1].Name = "Text match", "Bestsellers"
	e.Treatments = append(e.Treatments, client.Arm{Key: "personal", Name: "Personalized", Weight: 1, Values: map[string]experiment.Value{"ranking": experiment.StringValue("personal")}})
	e.Metrics = append(e.Metrics,
		client.Metric{Key: "order_value", Name: "Order value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Guardrail: true, Margin: 0.15},
		client.Metric{Key: "orders", Name: "Orders per user", Kind: experiment.MetricCount, Event: "purchase", Observed: true},
		client.Metric{Key: "first_day", Name: "First-day buyers", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 24}, Observed: true})
	return e
}

// createHoldout creates a domain that holds out half of its users. The users in the domain's experiment buy more often.
func createHoldout(ctx context.Context, c *client.Client) error {
	targets, e := c.Targets(), newTrial("outlet", "Outlet prices", 0)
	e.Owner, e.Eligible = "", ""
	_, errDomain := targets.PutDomain(experiment.WithNote(ctx, experiment.Note{AcceptBias: true}), experiment.Domain{
		Key: "outlet", Parent: experiment.EveryoneDomain, Slots: []client.Slots{{From: 7000, To: 9500}}, Holdout: 5000,
	}, 0)
	_, errLayer := targets.CreateLayer(ctx, experiment.Layer{Key: e.Layer, UnitType: "user", Domain: "outlet"})
	_, errCreate := c.CreateExperiment(ctx, e.Definition)
	_, errStart := c.MoveExperiment(ctx, e.Key, client.Start, 0)
	if err := errors.Join(errDomain, errLayer, errCreate, errStart); err != nil {
		return err
	}
	events := client.EventImport{UnitType: "user"}
	for batch := range 6 {
		var questions []client.Question
		for i := range 400 {
			questions = append(questions, client.Question{Unit: client.Unit{Type: "user", ID: fmt.Sprint("outlet-", batch, "-", i)}, Experiments: []string{e.Key}})
		}
		answers, err := c.TreatmentsOfMany(ctx, questions)
		if err != nil {
			return err
		}
		for i, a := range answers {
			unit := questions[i].Unit.ID
			if events.Rows = append(events.Rows, client.ImportedEvent{ID: uuid.NewString(), Unit: unit, Type: "session", OccurredAt: time.Now()}); i%5 == 0 || a.Treatment(e.Key).Treatment != "" && i%4 != 0 {
				events.Rows = append(events.Rows, purchaseOf(unit, time.Now(), 2000+i))
			}
		}
	}
	_, err := c.ImportEvents(ctx, events)
	return err
}
