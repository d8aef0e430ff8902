package pipelines

import (
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pipeline"
)

// sinksPage lists the sinks, to which xpd continuously exports its data.
type sinksPage struct {
	Place   *pipeline.Place // the offset of the latest change in the export stream, or nil
	Sinks   []sinkRow
	Problem string
	Adding  bool   // a new sink was refused, so its form stays open
	Name    string // the name of that sink, to refill the form
}

type sinkRow struct {
	pipeline.Status

	Label display.Label
	Kept  string // the size of the backlog, and its limit
}

func serveSinks(v *web.Visit) error { return showSinks(v, http.StatusOK, sinksPage{}) }

func showSinks(v *web.Visit, status int, page sinksPage) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	list, err := v.API.Sinks().List(ctx)
	if err != nil {
		return err
	}
	page.Place = list.Place
	for _, s := range list.Sinks {
		row := sinkRow{Status: s, Label: display.Label{Class: "ok", Sign: "✓", Text: s.State()}, Kept: words.Size(s.Backlog) + " of " + words.Size(s.MaxBacklog)}
		switch {
		case s.Error != "":
			row.Label = display.Label{Class: "critical", Sign: "⚠", Text: s.State()}
		case s.Paused:
			row.Label = display.Label{Class: "paused", Sign: "‖", Text: s.State()}
		case s.State() == "lagging":
			row.Label = display.Label{Class: "warning", Sign: "!", Text: s.State()}
		case s.Copying != "":
			row.Label = display.Label{Class: "", Sign: "…", Text: s.State()}
		}
		page.Sinks = append(page.Sinks, row)
	}
	return v.Show(status, "sinks", "Sinks", page)
}

func changeSink(v *web.Visit) error {
	sinks, name, page := v.API.Sinks(), strings.TrimSpace(v.Request.PostFormValue("name")), sinksPage{}
	if v.Request.PostFormValue("do") == "add" { // the address is not shown again, because it may contain credentials
		page.Adding, page.Name = true, name
	}
	refuse := func(reason string) error {
		page.Problem = "Nothing was changed: " + reason
		return showSinks(v, http.StatusUnprocessableEntity, page)
	}
	invalid := forms.Problems{}
	from := invalid.ParseTime("from", v.Posted("from"), nil, v.Zone)
	if len(invalid) > 0 {
		return refuse("the start time is invalid. " + invalid["from"])
	}
	err := pipeline.CheckName(name)
	if err != nil {
		return refuse(err.Error())
	}
	switch v.Request.PostFormValue("do") {
	case "add":
		_, err = sinks.Add(v.Ctx, pipeline.Addition{Sink: pipeline.Sink{Name: name, To: v.Request.PostFormValue("to")}, From: from})
	case "pause":
		_, err = sinks.Pause(v.Ctx, name)
	case "resume":
		_, err = sinks.Resume(v.Ctx, name)
	case "replay":
		_, err = sinks.Replay(v.Ctx, name, pipeline.Replay{From: from})
	default:
		return web.ErrNoPage
	}
	if p, isProblem := web.AsProblem(err); isProblem && (p.Status == http.StatusUnprocessableEntity || p.Status == http.StatusConflict) {
		return refuse(p.Detail)
	}
	if err != nil {
		return err
	}
	return v.Redirect(web.Root + "sinks?done=changed")
}
