package console

import (
	"net/http"
	"strings"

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

	Label label
	Kept  string // the size of the backlog, and its limit
}

func serveSinks(v *visit) error { return showSinks(v, http.StatusOK, sinksPage{}) }

func showSinks(v *visit, status int, page sinksPage) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	list, err := v.api.Sinks().List(ctx)
	if err != nil {
		return err
	}
	page.Place = list.Place
	for _, s := range list.Sinks {
		row := sinkRow{Status: s, Label: label{Class: "ok", Sign: "✓", Text: s.State()}, Kept: words.Size(s.Backlog) + " of " + words.Size(s.MaxBacklog)}
		switch {
		case s.Error != "":
			row.Label = label{Class: "critical", Sign: "⚠", Text: s.State()}
		case s.Paused:
			row.Label = label{Class: "paused", Sign: "‖", Text: s.State()}
		case s.State() == "lagging":
			row.Label = label{Class: "warning", Sign: "!", Text: s.State()}
		case s.Copying != "":
			row.Label = label{Class: "", Sign: "…", Text: s.State()}
		}
		page.Sinks = append(page.Sinks, row)
	}
	return v.show(status, "sinks", "Sinks", page)
}

func changeSink(v *visit) error {
	sinks, name, page := v.api.Sinks(), strings.TrimSpace(v.r.PostFormValue("name")), sinksPage{}
	if v.r.PostFormValue("do") == "add" { // the address is not shown again, because it may contain credentials
		page.Adding, page.Name = true, name
	}
	refuse := func(reason string) error {
		page.Problem = "Nothing was changed: " + reason
		return showSinks(v, http.StatusUnprocessableEntity, page)
	}
	invalid := problems{}
	from := invalid.parseTime("from", v.posted("from"), nil, v.zone)
	if len(invalid) > 0 {
		return refuse("the start time is invalid. " + invalid["from"])
	}
	err := pipeline.CheckName(name)
	if err != nil {
		return refuse(err.Error())
	}
	switch v.r.PostFormValue("do") {
	case "add":
		_, err = sinks.Add(v.ctx, pipeline.Addition{Sink: pipeline.Sink{Name: name, To: v.r.PostFormValue("to")}, From: from})
	case "pause":
		_, err = sinks.Pause(v.ctx, name)
	case "resume":
		_, err = sinks.Resume(v.ctx, name)
	case "replay":
		_, err = sinks.Replay(v.ctx, name, pipeline.Replay{From: from})
	default:
		return errNoPage
	}
	if p, isProblem := asProblem(err); isProblem && (p.Status == http.StatusUnprocessableEntity || p.Status == http.StatusConflict) {
		return refuse(p.Detail)
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "sinks?done=changed")
}
