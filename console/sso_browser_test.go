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
)

// Only a real browser applies SameSite and the Content Security Policy to the round trip through the provider's site.
// Chromium sends Sec-Fetch-Site to localhost, but not to xpd.test, which is no secure context.
func TestSSO_inChromium(t *testing.T) {
	t.Parallel()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	server := httptest.NewServer(newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer)).h)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * 127.0.0.1"))...)
	defer cancel()
	ctx, cancel = chromedp.NewContext(ctx)
	defer cancel()

	// await runs a script on the current page until the script returns true.
	await := func(script string) chromedp.Action[chromedp.Void] {
		return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
			t.Log(script)
			return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
				done, _ := chromedp.Evaluate[bool](script)(ctx, tab) // fails while the browser navigates
				return done, nil
			})
		})
	}
	for _, host := range []string{"localhost", "xpd.test"} {
		check(t, chromedp.Do(ctx,
			chromedp.Navigate(strings.Replace(server.URL, "127.0.0.1", host, 1)+"/console/static/icon.svg"),
			await(`location.href = "/console/flags", true`),
			// The first page reloads itself once to learn the time zone, which can cancel a click.
			await(`if (document.readyState == "complete" && !window.clicked && location.pathname == "/console/sign-in") {
				window.clicked = true; document.querySelector("a[href*='/sign-in/oidc']").click()
			}; location.pathname == "/auth"`),
			await(`document.getElementById("continue").click(), true`),
			await(`location.pathname == "/console/flags" && document.body.textContent.includes("ann@shop.example")`),
		))
	}
}
