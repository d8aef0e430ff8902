package console_test

import (
	"context"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Only a real browser applies SameSite and the Content Security Policy to the round trip through the provider's site. Chromium sends
// Sec-Fetch-Site to localhost, but not to xpd.test, which is not a secure context.
func TestSSO_inChromium(t *testing.T) {
	t.Parallel()
	ctx := openChromium(t)
	server := httptest.NewServer(newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer)).h)
	defer server.Close()
	for _, host := range []string{"localhost", "xpd.test"} {
		testkit.NoError(t, chromedp.Do(ctx,
			chromedp.Navigate(strings.Replace(server.URL, "127.0.0.1", host, 1)+"/console/static/icon.svg"),
			awaitScript(t, `location.href = "/console/flags", true`),
			// The first page reloads itself once to learn the time zone, which can cancel a click.
			awaitScript(t, `if (document.readyState == "complete" && !window.clicked && location.pathname == "/console/sign-in") {
				window.clicked = true; document.querySelector("a[href*='/sign-in/oidc']").click()
			}; location.pathname == "/auth"`),
			awaitScript(t, `document.getElementById("continue").click(), true`),
			awaitScript(t, `location.pathname == "/console/flags" && document.body.textContent.includes("ann@shop.example")`),
		))
	}
}

// openChromium returns a tab of a new browser.
func openChromium(t *testing.T) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * 127.0.0.1"))...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

// awaitScript runs a script on the current page until the script returns true.
func awaitScript(t *testing.T, script string) chromedp.Action[chromedp.Void] {
	t.Helper()
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		t.Log(script)
		return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
			done, _ := chromedp.Evaluate[bool](script)(ctx, tab) // The evaluation fails while the browser navigates.
			return done, nil
		})
	})
}
