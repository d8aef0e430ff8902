package console

import (
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/client"
)

// feedRow is a feed (a scheduled import) with the label for its state.
type feedRow struct {
	client.Feed

	Label label
}

func newFeedRow(f client.Feed) feedRow {
	switch {
	case f.Trouble != "" || f.State == "failing":
		return feedRow{f, label{Class: "critical", Sign: "⚠", Text: f.State}}
	case f.State == "paused":
		return feedRow{f, label{Class: "paused", Sign: "‖", Text: f.State}}
	}
	return feedRow{f, label{Class: "ok", Sign: "✓", Text: f.State}}
}

func feedsPage(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	feeds, err := v.api.Feeds().List(ctx)
	if err != nil {
		return err
	}
	var rows []feedRow
	for _, f := range feeds {
		rows = append(rows, newFeedRow(f))
	}
	return v.show(http.StatusOK, "feeds", "Feeds", rows)
}

func feedPage(v *visit) error { return showFeed(v, http.StatusOK, "") }

func showFeed(v *visit, status int, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	feeds, name := v.api.Feeds(), v.r.PathValue("name")
	f, err := feeds.Get(ctx, name)
	if err != nil {
		return err
	}
	rejects, err := feeds.Rejects(ctx, name, 0)
	if err != nil {
		return err
	}
	return v.show(status, "feed", name, struct {
		feedRow

		First   []client.FeedReject // the first rejected rows
		Problem string
	}{newFeedRow(f), rejects, problem})
}

func changeFeed(v *visit) (err error) {
	feeds, name := v.api.Feeds(), v.r.PathValue("name")
	switch do := v.r.PostFormValue("do"); do {
	case "run":
		_, err = feeds.Run(v.ctx, name, client.FeedRange{})
	case "pause":
		_, err = feeds.Pause(v.ctx, name)
	case "resume", "skip":
		_, err = feeds.Resume(v.ctx, name, client.FeedResumption{Skip: do == "skip"})
	case "give-back": // retry the rejected rows
		_, err = feeds.GiveBack(v.ctx, name, nil)
	default:
		return errNoPage
	}
	if p, isProblem := asProblem(err); isProblem && p.Status == http.StatusUnprocessableEntity {
		return showFeed(v, p.Status, "Nothing was changed: "+p.Detail)
	} else if err != nil {
		return err
	}
	return v.redirect(Root + "feeds/" + url.PathEscape(name) + "?done=changed")
}
