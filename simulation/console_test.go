package simulation_test

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// browserTimeout limits a whole browser test.
const browserTimeout = 20 * time.Minute

// barriers is a script that returns the accessibility problems of the current page.
//
//go:embed testdata/barriers.js
var barriers string

// keyboard is a script that records the problems of navigating the page with only a keyboard.
//
//go:embed testdata/keyboard.js
var keyboard string

// browse starts headless Chromium and returns a tab. It skips the test if Chromium is not installed.
func browse(t *testing.T) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(1200, 900),
		chromedp.Env("TZ=Europe/Berlin"), chromedp.Flag("lang", "en"))
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

type act = chromedp.Action[chromedp.Void]

// see waits until the page shows a text.
func see(text string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		ticker := time.NewTicker(50 * time.Millisecond)
		defer ticker.Stop()
		page := ""
		for !strings.Contains(page, text) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("the page does not show %q:\n%s", text, page)
			case <-ticker.C:
			}
			if now, err := chromedp.Evaluate[string](`window.leaving ? "" : document.body.innerText`)(ctx, tab); err == nil { // An error means that the browser is loading another page.
				page = strings.ReplaceAll(now, "\u00a0", " ")
			}
		}
		return nil
	})
}

// follow navigates from the current page, as a link does. For an address on another host, the request is cross-site.
func follow(address string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := chromedp.Evaluate[string](fmt.Sprintf("location.href = %q", address))(ctx, tab)
		return err
	})
}

// accessible checks the page's accessibility in the light and the dark theme, at the widths of a phone, of a zoom of 200 % and of a
// desktop, and with only the keyboard.
func accessible(t *testing.T) act {
	t.Helper()
	return func(ctx context.Context, tab *chromedp.Target) (chromedp.Void, error) {
		if err := loaded(ctx, tab); err != nil {
			return chromedp.Void{}, err
		}
		at, err := chromedp.Location()(ctx, tab)
		if err != nil {
			return chromedp.Void{}, err
		}
		if err := picture(ctx, tab); err != nil {
			return chromedp.Void{}, err
		}
		for _, scheme := range []string{"dark", "light"} {
			for _, width := range []int64{320, 640, 1200} { // The last theme and width stay in effect.
				if err := chromedp.Do(ctx, setColorScheme(scheme), chromedp.EmulateViewport(width, 900)); err != nil {
					return chromedp.Void{}, err
				}
				found, err := chromedp.Evaluate[[]string](barriers)(ctx, tab)
				if err != nil {
					return chromedp.Void{}, err
				}
				for _, barrier := range found {
					t.Errorf("%s, %s, %d pixels wide: %s", at, scheme, width, barrier)
				}
			}
			found, err := findAxeViolations(ctx, tab)
			if err != nil {
				return chromedp.Void{}, err
			}
			for _, barrier := range found {
				t.Errorf("%s, %s, by axe-core: %s", at, scheme, barrier)
			}
		}
		found, err := findKeyboardProblems(ctx, tab)
		for _, barrier := range found {
			t.Errorf("%s, by keyboard: %s", at, barrier)
		}
		return chromedp.Void{}, err
	}
}

// picture saves screenshots of the whole page at phone and desktop width, if XPD_PICTURES names a directory.
func picture(ctx context.Context, tab *chromedp.Target) error {
	dir := os.Getenv("XPD_PICTURES")
	if dir == "" {
		return nil
	}
	address, err := chromedp.Location()(ctx, tab)
	if err != nil {
		return err
	}
	_, name, _ := strings.Cut(address, "/console/")
	name = time.Now().Format("150405-") + regexp.MustCompile(`\W+`).ReplaceAllString(name[:min(len(name), 60)], "-")
	for _, width := range []int64{400, 1400} {
		err := chromedp.Do(ctx, setColorScheme("light"), chromedp.EmulateViewport(width, 700))
		image, errImage := chromedp.FullScreenshot(100)(ctx, tab)
		if err := errors.Join(err, errImage, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), image, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// findKeyboardProblems presses Tab until every control has had the focus, and returns the problems that it found.
func findKeyboardProblems(ctx context.Context, tab *chromedp.Target) ([]string, error) {
	most, err := chromedp.Evaluate[int](keyboard)(ctx, tab)
	if err != nil {
		return nil, err
	}
	for range most {
		if err := key("Tab", "", 9)(ctx, tab); err != nil {
			return nil, err
		}
	}
	return chromedp.Evaluate[[]string]("endOfKeyboard()")(ctx, tab)
}

// key presses a key with one DevTools message. chromedp.KeyEvent needs three messages.
func key(name, text string, code int64) func(context.Context, *chromedp.Target) error {
	return func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{
			Type: input.DispatchKeyEventTypeKeyDown, Key: name, Code: name, Text: text, WindowsVirtualKeyCode: code,
		})
		return err
	}
}

// useSkipLink activates the skip link, and waits until the main content has the focus.
func useSkipLink(ctx context.Context, tab *chromedp.Target) error {
	if _, err := chromedp.Evaluate[bool](`document.querySelector(".skip").focus(), true`)(ctx, tab); err != nil {
		return err
	}
	if err := key("Enter", "\r", 13)(ctx, tab); err != nil {
		return err
	}
	_, err := chromedp.Poll[bool](`document.activeElement.id === "main"`)(ctx, tab)
	return err
}

// axeFindings is a script that returns axe-core's violations of WCAG 2.2 AA and of its best practices.
const axeFindings = `axe.run(document, {resultTypes: ["violations"]}).then((r) =>
	r.violations.flatMap((v) => v.nodes.map((n) => v.id + " (" + v.impact + "): " + v.help + ": " + n.html.slice(0, 200))))`

// findAxeViolations returns the violations that axe-core finds, if XPD_AXE has the path of its script.
func findAxeViolations(ctx context.Context, tab *chromedp.Target) ([]string, error) {
	path := os.Getenv("XPD_AXE")
	if path == "" {
		return nil, nil
	}
	script, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if _, err := chromedp.Evaluate[bool](string(script)+"\n;true")(ctx, tab); err != nil {
		return nil, err
	}
	return chromedp.Evaluate[[]string](axeFindings, chromedp.EvalAwaitPromise)(ctx, tab)
}

// setColorScheme makes the browser prefer the light or the dark theme.
func setColorScheme(scheme string) act {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}},
		})
		return err
	})
}

// A user who has only the console creates an experiment, reads its result, looks up a user and starts a switchover.
func TestConsole(t *testing.T) { //nolint:paralleltest // see faults_test.go
	tab := browse(t)
	cluster := dedicated(t, new(bed)).use(t)
	root := cluster.URLs()[0] + "/console/"
	for _, part := range []struct { //nolint:paralleltest // in one browser
		name  string
		check func(context.Context, *testing.T, *localcluster.Cluster, string)
	}{
		{"first", checkFirstExperiment}, {"making", checkEditing}, {"results", checkResults}, {"rights", checkPermissions}, {"feeds", checkFeedPages}, {"models", checkModelPages}, {"cluster", checkClusterPages},
	} {
		t.Run(part.name, func(t *testing.T) {
			// A page reloads itself if the time zone cookie is missing, and Navigate reports that reload as an error.
			if err := chromedp.Do(tab, follow(root+"power"), see("Calculate sample size"), see("Times are in Europe/Berlin."), chromedp.Func(loaded)); err != nil {
				t.Fatal(err)
			}
			part.check(tab, t, cluster, root)
		})
	}
}

func checkFirstExperiment(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	err := chromedp.Do(tab,
		chromedp.Navigate(root), see("Create experiment"), accessible(t), chromedp.Func(useSkipLink),
		press("Create experiment"), see("Add treatment"), accessible(t),
		press("Preview changes"), see("Correct the following field"), accessible(t),
		fill("Name", "big_button"), press("Preview changes"), see("After the start, 100 % of all users are enrolled."), accessible(t),
		press("Save draft"), see("No user is enrolled until you start the experiment."), accessible(t),
		press("Start experiment"), see("Start this experiment?"), accessible(t), press("Start experiment"), see("The experiment has started."), see("no user has been exposed to its treatment"),
	)
	if err != nil {
		t.Fatal(err)
	}
	buyer, err := simulateShoppers(tab, cluster, "big_button")
	if err != nil {
		t.Fatal(err)
	}
	err = chromedp.Do(tab,
		chromedp.Reload(), see("new beats old on buyers"), see("no health problems"), accessible(t),
		press("Health"), see("The sample ratio mismatch (SRM) check passed."), accessible(t),
		press("Time series"), see("The run has only one day of data"), accessible(t),
		chromedp.Navigate(root+"experiments?wait=1"), see("better"), accessible(t),
		chromedp.Navigate(root+"customers"), chromedp.SendKeys(chromedp.CSS("#id"), buyer+"\n"), see("Ordered for 17.99 EUR, after 2.00 EUR off"), see("Exposed to “new” in the experiment big_button"), accessible(t),
		chromedp.Navigate(root+"figures"), see("Sales in EUR"), see("Times are in Europe/Berlin."), accessible(t),
	)
	if err != nil {
		t.Fatal(err)
	}
}

func checkClusterPages(tab context.Context, t *testing.T, _ *localcluster.Cluster, root string) {
	t.Helper()
	err := chromedp.Do(tab,
		chromedp.Navigate(root+"top"), see("connections are in use"), accessible(t),
		chromedp.Navigate(root+"cluster"), see("Healthy."), accessible(t),
		press("Switchover"), see("hands over to"), accessible(t), press("Start switchover"), see("The switchover has started."), see("Switchover: "), see("Healthy."),
		follow(strings.Replace(root, "127.0.0.1", "localhost", 1)+"customers"), see("Look up user"),
	)
	if err != nil {
		t.Fatal(err)
	}
}

// simulateShoppers simulates 400 users, who buy more often with the treatment "new". It returns the ID of a buyer with that treatment.
func simulateShoppers(ctx context.Context, cluster *localcluster.Cluster, key string) (string, error) {
	c, err := cluster.Client(access.RoleAssign, access.RoleIngest)
	if err != nil {
		return "", err
	}
	var questions []client.Question
	for i := range 400 {
		questions = append(questions, client.Question{Unit: client.Unit{Type: "user", ID: fmt.Sprintf("visitor-%d", i)}, Experiments: []string{key}})
	}
	answers, err := c.TreatmentsOfMany(ctx, questions)
	if err != nil {
		return "", err
	}
	total, off, buyer := int64(1999), int64(200), ""
	var events []client.Event
	for i, a := range answers {
		if len(a.Treatments) != 1 {
			return "", fmt.Errorf("%v has %v", questions[i].Unit, a)
		}
		if _, err := c.Expose(ctx, questions[i].Unit, time.Time{}, key); err != nil {
			return "", err
		}
		if isNew := a.Treatments[0].Treatment == "new"; isNew && i%2 == 0 || i%20 == 1 {
			events = append(events, client.Event{ID: uuid.NewString(), Unit: questions[i].Unit, Type: "purchase", ItemsTotal: &total, Discounts: &off, Currency: "EUR"})
			if isNew {
				buyer = questions[i].Unit.ID
			}
		}
	}
	if buyer == "" {
		return "", errors.New("no user with the treatment new made a purchase")
	}
	_, err = c.Record(ctx, events)
	return buyer, err
}
