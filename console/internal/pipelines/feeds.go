package pipelines

import (
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// feedRow is a feed (a scheduled import) with the label for its state.
type feedRow struct {
	client.Feed

	Label display.Label
}

func newFeedRow(f client.Feed) feedRow {
	switch {
	case f.Trouble != "" || f.State == "failing":
		return feedRow{f, display.Label{Class: "critical", Sign: "⚠", Text: f.State}}
	case f.State == "paused":
		return feedRow{f, display.Label{Class: "paused", Sign: "‖", Text: f.State}}
	}
	return feedRow{f, display.Label{Class: "ok", Sign: "✓", Text: f.State}}
}

func feedsPage(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	feeds, err := v.API.Feeds().List(ctx)
	if err != nil {
		return err
	}
	var rows []feedRow
	for _, f := range feeds {
		rows = append(rows, newFeedRow(f))
	}
	return v.Show(http.StatusOK, "feeds", "Feeds", rows)
}

func feedPage(v *web.Visit) error { return showFeed(v, http.StatusOK, "") }

func showFeed(v *web.Visit, status int, problem string) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	feeds, name := v.API.Feeds(), v.Request.PathValue("name")
	f, err := feeds.Get(ctx, name)
	if err != nil {
		return err
	}
	rejects, err := feeds.Rejects(ctx, name, 0)
	if err != nil {
		return err
	}
	return v.Show(status, "feed", name, struct {
		feedRow

		First   []client.FeedReject // the first rejected rows
		Problem string
	}{newFeedRow(f), rejects, problem})
}

func changeFeed(v *web.Visit) (err error) {
	feeds, name := v.API.Feeds(), v.Request.PathValue("name")
	switch do := v.Request.PostFormValue("do"); do {
	case "run":
		_, err = feeds.Run(v.Ctx, name, client.FeedRange{})
	case "pause":
		_, err = feeds.Pause(v.Ctx, name)
	case "resume", "skip":
		_, err = feeds.Resume(v.Ctx, name, client.FeedResumption{Skip: do == "skip"})
	case "give-back": // retry the rejected rows
		_, err = feeds.GiveBack(v.Ctx, name, nil)
	default:
		return web.ErrNoPage
	}
	if p, isProblem := web.AsProblem(err); isProblem && p.Status == http.StatusUnprocessableEntity {
		return showFeed(v, p.Status, "Nothing was changed: "+p.Detail)
	} else if err != nil {
		return err
	}
	return v.Redirect(web.Root + "feeds/" + url.PathEscape(name) + "?done=changed")
}
