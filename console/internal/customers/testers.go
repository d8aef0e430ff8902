package customers

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// previewParam is the query parameter in which the browser SDK, xpd.js, looks for a preview token.
const previewParam = "xpd_preview"

// testersPage manages testers and preview links, which show a treatment before customers see it.
type testersPage struct {
	forms.Errors

	Experiment client.Experiment
	Unit       string       // the unit type of the testers
	Testers    client.Apart // the list of units whose treatment is forced

	ID, Treatment        string          // the input of the form that adds a tester
	Address, Shown, Days string          // the input for a preview link: the page's URL, the treatment's key and the lifetime
	Preview              *client.Preview // the preview token that this request created
	Link                 string          // the preview link that this request created
}

func serveTesters(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	p := &testersPage{
		Errors: forms.NewErrors(), ID: v.Posted("id"), Treatment: v.Posted("treatment"),
		Address: v.Posted("address"), Shown: v.Posted("shown"), Days: cmp.Or(v.Posted("days"), "7"),
	}
	if p.Experiment, err = v.API.Experiment(ctx, v.Request.PathValue("key")); err != nil {
		return err
	}
	layer, err := v.API.Layer(ctx, p.Experiment.Layer)
	if err != nil {
		return err
	}
	if p.Unit = layer.UnitType; !v.IsPost() {
		last := p.Experiment.Treatments[len(p.Experiment.Treatments)-1].Key // the last treatment is rarely the control, which needs no preview
		p.Treatment, p.Shown = last, last
	}
	done, err := p.handleButton(ctx, v)
	if err != nil {
		return err
	}
	if done != "" && !p.HasErrors() {
		return v.Redirect(web.Root + "experiments/" + url.PathEscape(p.Experiment.Key) + "/testers?done=" + done)
	}
	if p.Testers, err = v.API.Targets().Testers(ctx, p.Experiment.Key); err != nil {
		return err
	}
	p.Testers = truncateIfPosted(v, p.Testers)
	return v.Show(p.Status(), "testers", "Testers and previews for "+p.Experiment.Title(), p)
}

// truncateIfPosted shortens the list below a form that is rendered again after a POST, because such responses have no
// pagination.
func truncateIfPosted(v *web.Visit, list client.Apart) client.Apart {
	const rows = 50
	if v.IsPost() && len(list.Units) > rows {
		return client.Apart{Units: list.Units[:rows], More: true}
	}
	return list
}

// handleButton handles the pressed button. It returns the key of the confirmation message if the page should redirect.
func (p *testersPage) handleButton(ctx context.Context, v *web.Visit) (done string, err error) {
	targets, key := v.API.Targets(), p.Experiment.Key
	switch button := v.Posted("do"); {
	case button == "link":
		return "", p.createPreviewLink(ctx, targets)
	case button == "remove":
		unit := client.Unit{Type: cmp.Or(v.Posted("type"), p.Unit), ID: v.Request.PostFormValue("id")}
		return "untester", p.AddAPIError(targets.TryTreatment(ctx, key, unit, ""))
	case button != "add":
		return "", nil
	case p.ID == "":
		p.Problems["id"] = "Enter the ID that your application uses for the tester."
		return "", nil
	}
	return "tester", p.AddUnitAPIError(targets.TryTreatment(ctx, key, client.Unit{Type: p.Unit, ID: p.ID}, p.Treatment), "treatment")
}

// createPreviewLink creates a link that shows a treatment to anyone who follows it.
func (p *testersPage) createPreviewLink(ctx context.Context, targets client.Targets) error {
	const maxDays = 90
	days := p.Problems.ParseInt("days", p.Days)
	if days < 1 || days > maxDays {
		p.Problems["days"] = "Must be between 1 and 90."
	}
	typed := p.Address
	if !strings.Contains(typed, "://") {
		typed = "https://" + typed
	}
	address, err := url.Parse(typed)
	if err != nil || address.Host == "" || address.Scheme != "https" && address.Scheme != "http" {
		p.Problems["address"] = "Must be the URL of a page, such as https://shop.example/basket."
	}
	if p.HasErrors() {
		return nil
	}
	created, err := targets.Preview(ctx, p.Experiment.Key, p.Shown, 24*int(days))
	if err != nil {
		return p.AddAPIError(err)
	}
	// Append to the raw query, which may contain previews of other experiments.
	address.RawQuery = strings.TrimPrefix(address.RawQuery+"&"+previewParam+"="+url.QueryEscape(created.Text), "&")
	p.Preview, p.Link = &created, address.String()
	return nil
}

// excludedPage lists the units that are excluded from all reports.
type excludedPage struct {
	forms.Errors

	Excluded         client.Apart // the list of excluded units
	ID, Type, Reason string       // the form's input
}

func serveExcludedUnits(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	p := &excludedPage{Errors: forms.NewErrors(), ID: v.Request.PostFormValue("id"), Type: cmp.Or(v.Posted("type"), "user"), Reason: v.Posted("reason")}
	targets := v.API.Targets()
	if v.IsPost() {
		done, err := p.setExclusion(ctx, targets, v.Posted("do") == "include")
		switch {
		case err != nil:
			return err
		case p.HasErrors():
		case v.Posted("from") == "customer":
			return v.Redirect(web.Root + "customers?" + url.Values{"type": {p.Type}, "id": {p.ID}, "done": {done}}.Encode())
		default:
			return v.Redirect(web.Root + "excluded?done=" + done)
		}
	}
	if p.Excluded, err = targets.Exclusions(ctx); err != nil {
		return err
	}
	p.Excluded = truncateIfPosted(v, p.Excluded)
	return v.Show(p.Status(), "excluded", "Excluded users", p)
}

// setExclusion excludes the form's unit from reports, or includes it again if include is true. It returns the key of the
// confirmation message, and leaves validation errors in p.
func (p *excludedPage) setExclusion(ctx context.Context, targets client.Targets, include bool) (done string, err error) {
	done, reason := "included", ""
	if !include {
		if done, reason, p.ID = "excluded", p.Reason, strings.TrimSpace(p.ID); reason == "" {
			p.Problems["reason"] = "Enter a reason for your colleagues, such as bot."
		}
	}
	if p.ID == "" {
		p.Problems["id"] = "Enter the ID that your application uses for the user."
	}
	if p.HasErrors() {
		return "", nil
	}
	return done, p.AddUnitAPIError(targets.Exclude(ctx, client.Unit{Type: p.Type, ID: p.ID}, reason), "reason")
}
