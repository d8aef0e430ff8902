package console

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"github.com/xpd-platform/xpd/client"
)

// previewParam is where xpd.js looks for a preview in the address of a page.
const previewParam = "xpd_preview"

// testersPage is for those who want to see a treatment before customers do.
type testersPage struct {
	mistakes

	Experiment client.Experiment
	Unit       string // the type of testers
	Testers    client.Apart

	ID, Treatment        string
	Address, Shown, Days string
	Preview              *client.Preview
	Link                 string
}

func tryOut(v *visit) (err error) {
	ctx, cancel := v.soon()
	defer cancel()
	p := &testersPage{
		mistakes: newMistakes(), ID: v.posted("id"), Treatment: v.posted("treatment"), Address: v.posted("address"), Shown: v.posted("shown"), Days: cmp.Or(v.posted("days"), "7"),
	}
	if p.Experiment, err = v.api.Experiment(ctx, v.r.PathValue("key")); err != nil {
		return err
	}
	layer, err := v.api.Layer(ctx, p.Experiment.Layer)
	if err != nil {
		return err
	}
	if p.Unit = layer.UnitType; !v.posts() {
		last := p.Experiment.Treatments[len(p.Experiment.Treatments)-1].Key // seldom the control, which everybody knows
		p.Treatment, p.Shown = last, last
	}
	done, err := p.act(ctx, v)
	if err != nil {
		return err
	}
	if done != "" && !p.any() {
		return v.goTo(Root + "experiments/" + url.PathEscape(p.Experiment.Key) + "/testers?done=" + done)
	}
	if p.Testers, err = client.NewTargets(v.api).Testers(ctx, p.Experiment.Key); err != nil {
		return err
	}
	p.Testers = fewIfPosted(v, p.Testers)
	return v.show(p.status(), "testers", "Try out "+p.Experiment.Title(), p)
}

// fewIfPosted cuts a list below a form that is shown again, where tables are not divided into pages.
func fewIfPosted(v *visit, list client.Apart) client.Apart {
	const rows = 50
	if v.posts() && len(list.Units) > rows {
		return client.Apart{Units: list.Units[:rows], More: true}
	}
	return list
}

// act carries out a button, and returns what it has done if the page has nothing more to say about it.
func (p *testersPage) act(ctx context.Context, v *visit) (done string, err error) {
	targets, key := client.NewTargets(v.api), p.Experiment.Key
	switch button := v.posted("do"); {
	case button == "link":
		return "", p.link(ctx, targets)
	case button == "remove":
		unit := client.Unit{Type: cmp.Or(v.posted("type"), p.Unit), ID: v.r.PostFormValue("id")}
		return "untester", p.take(targets.TryTreatment(ctx, key, unit, ""))
	case button != "add":
		return "", nil
	case p.ID == "":
		p.Problems["id"] = "Type the id by which your shop knows the tester."
		return "", nil
	}
	return "tester", p.takeOfUnit(targets.TryTreatment(ctx, key, client.Unit{Type: p.Unit, ID: p.ID}, p.Treatment), "treatment")
}

// takeOfUnit is take for a form with the fields type and id.
func (m *mistakes) takeOfUnit(err error, names ...string) error {
	if problem, ok := mendable(err); ok {
		problem.Field = strings.TrimPrefix(problem.Field, "unit.")
	}
	return m.take(err, append(names, "id", "type")...)
}

// link makes one that shows a treatment to whoever follows it.
func (p *testersPage) link(ctx context.Context, targets client.Targets) error {
	const mostDays = 90
	days := p.Problems.whole("days", p.Days)
	if days < 1 || days > mostDays {
		p.Problems["days"] = "Must be 1 to 90."
	}
	typed := p.Address
	if !strings.Contains(typed, "://") {
		typed = "https://" + typed
	}
	address, err := url.Parse(typed)
	if err != nil || address.Host == "" || address.Scheme != "https" && address.Scheme != "http" {
		p.Problems["address"] = "Must be the address of a page, such as https://shop.example/basket."
	}
	if p.any() {
		return nil
	}
	made, err := targets.Preview(ctx, p.Experiment.Key, p.Shown, 24*int(days))
	if err != nil {
		return p.take(err)
	}
	// Others stay as they are written: there may be previews of other experiments among them.
	address.RawQuery = strings.TrimPrefix(address.RawQuery+"&"+previewParam+"="+url.QueryEscape(made.Text), "&")
	p.Preview, p.Link = &made, address.String()
	return nil
}

// excludedPage lists those whom no report counts.
type excludedPage struct {
	mistakes

	Excluded         client.Apart
	ID, Type, Reason string
}

func excludedUnits(v *visit) (err error) {
	ctx, cancel := v.soon()
	defer cancel()
	p := &excludedPage{mistakes: newMistakes(), ID: v.r.PostFormValue("id"), Type: cmp.Or(v.posted("type"), "user"), Reason: v.posted("reason")}
	targets := client.NewTargets(v.api)
	if v.posts() {
		done, err := p.change(ctx, targets, v.posted("do") == "include")
		switch {
		case err != nil:
			return err
		case p.any():
		case v.posted("from") == "customer":
			return v.goTo(Root + "customers?" + url.Values{"type": {p.Type}, "id": {p.ID}, "done": {done}}.Encode())
		default:
			return v.goTo(Root + "excluded?done=" + done)
		}
	}
	if p.Excluded, err = targets.Exclusions(ctx); err != nil {
		return err
	}
	p.Excluded = fewIfPosted(v, p.Excluded)
	return v.show(p.status(), "excluded", "Left out of all reports", p)
}

// change leaves the unit of the form out, or has it counted again, unless it leaves in p why not.
func (p *excludedPage) change(ctx context.Context, targets client.Targets, include bool) (done string, err error) {
	done, reason := "included", ""
	if !include {
		if done, reason, p.ID = "excluded", p.Reason, strings.TrimSpace(p.ID); reason == "" {
			p.Problems["reason"] = "Say why, such as bot: colleagues will wonder."
		}
	}
	if p.ID == "" {
		p.Problems["id"] = "Type the id by which your shop knows the customer."
	}
	if p.any() {
		return "", nil
	}
	return done, p.takeOfUnit(targets.Exclude(ctx, client.Unit{Type: p.Type, ID: p.ID}, reason), "reason")
}
