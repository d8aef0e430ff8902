package simulation_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// scriptPage has one element of each kind that the console's script enhances.
const scriptPage = `<!doctype html><script src="/console.js" defer></script><main>
<form><label for="token">Token</label><input id="token" readonly value="xpd_secret" data-copy></form>
<pre data-copy data-copy-name="snippet">if a &lt; b {
	run()
}</pre>
<code data-copy="the whole value">the whole…</code>
<ul><li data-copy>an item</li></ul>
<div data-load="/part"></div>
<label for="target">Target</label><textarea id="target"></textarea>
<details class="menu"><summary>More</summary><button type="button">Archive</button></details>
</main>`

// openScriptPage returns a tab that shows scriptPage with the console's script.
func openScriptPage(t *testing.T) context.Context {
	t.Helper()
	tab := browse(t)
	mux := http.NewServeMux()
	mux.Handle("/console.js", http.FileServer(http.Dir("../console/static")))
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, scriptPage) })
	mux.HandleFunc("/part", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `<code data-copy>loaded later</code>`) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	if err := chromedp.Do(tab, chromedp.Navigate(server.URL), chromedp.Func(loaded)); err != nil {
		t.Fatal(err)
	}
	return tab
}

// paste presses Ctrl+V.
func paste(ctx context.Context, tab *chromedp.Target) error {
	_, err := cdp.Call(ctx, tab, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Commands: []string{"paste"}})
	return err
}

func TestConsoleScript_copies(t *testing.T) { //nolint:paralleltest // see faults_test.go
	tab := openScriptPage(t)
	// The confirmation disappears after a few seconds, so the test records it.
	const recordAnnouncements = `(new MutationObserver(([change]) => { window.announced += change.target.textContent; })
		.observe(document.querySelector("[aria-live]"), {childList: true}), true)`
	if err := chromedp.Do(tab, holds(recordAnnouncements)); err != nil {
		t.Fatal(err)
	}
	for _, clipboard := range []string{
		`navigator.clipboard !== undefined`,
		`(delete Navigator.prototype.clipboard, navigator.clipboard === undefined)`, // as on plain HTTP
	} {
		for _, tt := range []struct{ button, want string }{
			{"Copy Token", "xpd_secret"},
			{"Copy snippet", "if a < b {\n\trun()\n}"},
			{"Copy the whole value", "the whole value"},
			{"Copy an item", "an item"},
			{"Copy loaded later", "loaded later"},
		} {
			err := chromedp.Do(tab, holds(clipboard), holds(`(window.announced = "", true)`), press(tt.button),
				holds(fmt.Sprintf(`document.activeElement.ariaLabel === %q && window.announced.includes("Copied")`, tt.button)),
				fill("Target", ""), chromedp.Func(paste), holds(fmt.Sprintf(`document.activeElement.value === %q`, tt.want)))
			if err != nil {
				t.Fatalf("%s, with %s: %v", tt.button, clipboard, err)
			}
		}
	}
}

func TestConsoleScript_closesMenus(t *testing.T) { //nolint:paralleltest // see faults_test.go
	const isOpen = `document.querySelector(".menu").open`
	err := chromedp.Do(openScriptPage(t),
		press("More"), holds(isOpen), chromedp.Click(chromedp.CSS(".menu button")), holds(isOpen),
		chromedp.Func(key("Escape", "", 27)), holds("!"+isOpen+` && document.activeElement.matches("summary")`),
		press("More"), holds(isOpen), chromedp.Click(chromedp.CSS("#target")), holds("!"+isOpen+` && document.activeElement.id === "target"`))
	if err != nil {
		t.Fatal(err)
	}
}
