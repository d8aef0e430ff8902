package modelstore_test

import (
	"context"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestScript_inChromium(t *testing.T) {
	t.Parallel()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("Chromium is not installed: make test-cluster installs it")
	}
	n := startGroceryNode(t)
	n.recordInteractions("ann/ü", client.EventViewed, "nail")
	signed, err := client.SignUnit(n.signing, time.Now().Add(time.Hour), user("ann/ü"))
	testkit.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WSURLReadTimeout(2*time.Minute))...)
	defer cancel()
	tab, cancel := chromedp.NewContext(ctx)
	defer cancel()
	run := func(expression string) (got string) {
		testkit.NoError(t, chromedp.Do(tab, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) (err error) {
			got, err = chromedp.Evaluate[string](expression)(ctx, tab)
			return err
		})))
		return got
	}
	testkit.NoError(t, chromedp.Do(tab, chromedp.Navigate(n.origin)))
	run(fmt.Sprintf(`import("%s/xpd.js").then(async ({ connect }) => {
		const said = [];
		const xpd = connect({unit: {type: "user", id: "ann/ü"}, token: %q, treatments: null, timeout: 45000, onError: (e) => said.push(e.split(": ")[1].slice(0, 3))});
		const own = await xpd.recommend("bought_together", {limit: 2, exclude: ["milk", "a&b"]});
		const beside = await xpd.recommend("bought_together", {limit: 1, item: "tea"});
		const none = await xpd.recommend(undefined);
		xpd.shown(own);
		xpd.shown(none);
		while (!(await xpd.flush()));
		return [own, beside, none].map((a) => a.items.map((i) => i.item)).join(" | ") + said;
	}).catch(String).then((text) => (window.got = text)), ""`, n.url, signed))
	testkit.Await(t, "end of the script", func() bool { return run(`window.got || ""`) != "" })
	checkEqual(t, "the browser's results", run(`got`), "hammer,pot | pot | 404")
	checkEqual(t, "events", n.queryCount(`SELECT count(*) FROM event WHERE type = 'recommended' AND sender = 2 AND properties ->> 'model' = 'bought_together'`), 2)
}
