package simulation_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

func checkFeedPages(tab context.Context, t *testing.T, cluster *localcluster.Cluster, root string) {
	t.Helper()
	api, err := cluster.Client()
	if err != nil {
		t.Fatal(err)
	}
	feeds, file := api.Feeds(), filepath.Join(t.TempDir(), "returns.csv")
	if err := os.WriteFile(file, []byte("n\n1\n<b>two</b>\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	text := "name: returns\nfrom: {address: " + file + ", settle: 0s}\nto: {table: {name: returns, columns: {n: integer}}}\nschedule: manual"
	if _, err := feeds.Apply(tab, "returns", client.FeedText{Text: text}); err != nil {
		t.Fatal(err)
	}
	over := chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		if err := loaded(ctx, tab); err != nil {
			return err
		}
		return poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
			f, err := feeds.Get(ctx, "returns")
			return f.Asked == f.Answered, err
		})
	})
	err = chromedp.Do(tab, chromedp.Navigate(root+"feeds"), accessible(t), press("returns"), press("Run now"), over,
		chromedp.Navigate(root+"feeds/returns"), see(`n: "<b>two</b>" is not a number`), accessible(t),
		press("Skip file and continue"), over, press("Pause"), see("paused"))
	if err != nil {
		t.Fatal(err)
	}
}
