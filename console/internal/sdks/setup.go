package sdks

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/console/internal/snippets"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// setupPage shows how to connect an application, and which names have arrived from applications.
type setupPage struct {
	experiment.ReceivedNames

	Experiments []forms.Option               // the experiments to choose from
	Experiment  *client.Experiment           // nil if the snippet has placeholders
	Goal        string                       // describes the experiment's first goal, if there is one
	Values      []changeview.TreatmentValues // the parameters of each treatment that has any

	Flags []string // the keys of the flags to choose from

	SDKs    []snippets.SDK
	SDK     snippets.SDK
	Params  snippets.Params
	Snippet snippets.Snippet
}

func serveSetup(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	p := &setupPage{SDKs: snippets.SDKs(), Params: placeholderParams(v)}
	i := slices.IndexFunc(p.SDKs, func(s snippets.SDK) bool { return s.Key == cmp.Or(v.Request.FormValue("sdk"), p.SDKs[0].Key) })
	if i < 0 {
		return web.ErrNoPage
	}
	p.SDK = p.SDKs[i]
	if p.ReceivedNames, err = v.API.ReceivedNames(ctx); err != nil {
		return err
	}
	if err := p.loadExperiments(ctx, v.API, v.Request.FormValue("experiment")); err != nil {
		return err
	}
	if err := p.loadFlags(ctx, v.API, v.Request.FormValue("flag")); err != nil {
		return err
	}
	if p.Snippet, err = snippets.Render(p.SDK.Key, p.Params); err != nil {
		return err
	}
	return v.Show(http.StatusOK, "setup", "SDK set-up", p)
}

// serveReceivedNames renders the part of the set-up page that is refreshed periodically.
func serveReceivedNames(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	received, err := v.API.ReceivedNames(ctx)
	if err != nil {
		return err
	}
	return v.Render(http.StatusOK, "setup", "received", "", &setupPage{ReceivedNames: received})
}

// placeholderParams returns the values for a snippet that is not about an existing experiment. The address is the one at
// which the viewer reaches the console.
func placeholderParams(v *web.Visit) snippets.Params {
	scheme, proxyScheme := "http://", v.Request.Header.Get("X-Forwarded-Proto")
	if proxyScheme == "https" || proxyScheme == "" && v.Request.TLS != nil {
		scheme = "https://"
	}
	return snippets.Params{
		Address: scheme + v.Request.Host, NeedsToken: v.Server.Tokens != nil, PrivateCA: v.Request.TLS != nil && proxyScheme == "",
		Experiment: "my_experiment", UnitType: "user", Treatments: []string{"new"}, Event: experiment.EventPurchase,
		Attributes: []experiment.ReceivedName{{Name: "country"}},
	}
}

// loadExperiments lists the experiments to choose from, and fills in the experiment with the given key unless key is empty.
func (p *setupPage) loadExperiments(ctx context.Context, api *client.Client, key string) error {
	experiments, err := api.Experiments(ctx, "")
	if err != nil {
		return err
	}
	for _, e := range experiments {
		if e.Key == key {
			p.Experiment = &e
		}
		isActive := e.State == experiment.StateDraft || e.State.Live()
		isOffered := isActive && len(p.Experiments) < forms.MaxOptions
		if e.Key == key || isOffered {
			p.Experiments = append(p.Experiments, forms.Option{Key: e.Key, Text: e.Title()})
		}
	}
	switch {
	case key == "":
		return nil
	case p.Experiment == nil:
		return web.NotFoundError("experiment", key)
	}
	layer, err := api.Layer(ctx, p.Experiment.Layer)
	if err == nil {
		p.fillIn(p.Experiment.Definition, layer.UnitType)
	}
	return err
}

// fillIn replaces the placeholders with an experiment's keys, its goal's event and the attributes that its targeting rule needs.
func (p *setupPage) fillIn(d experiment.Definition, unitType string) {
	p.Params.Experiment, p.Params.UnitType, p.Params.Treatments = d.Key, unitType, nil
	for _, t := range d.Treatments {
		if !t.Control {
			p.Params.Treatments = append(p.Params.Treatments, t.Key)
		}
		if len(t.Values) > 0 {
			p.Values = append(p.Values, changeview.TreatmentValues{Treatment: t.Key, Values: changeview.JSONValues(t.Values)})
		}
	}
	if len(d.Metrics) > 0 {
		goal := d.Metrics[max(0, slices.IndexFunc(d.Metrics, experiment.Metric.IsGoal))]
		p.Goal, p.Params.Event, p.Params.EventHasValue = metricform.Describe(goal), goal.Event, goal.Kind.Traits().NeedsValue
	}
	p.fillInAttributes(d.Eligible)
}

// loadFlags lists the flags to choose from, and fills in the flag with the given key unless key is empty.
func (p *setupPage) loadFlags(ctx context.Context, api *client.Client, key string) error {
	list, err := api.Flags().List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return err
	}
	for _, f := range list.Flags {
		p.Flags = append(p.Flags, f.Key)
	}
	if key == "" || p.Experiment != nil {
		return nil
	}
	i := slices.Index(p.Flags, key)
	if i < 0 {
		return web.NotFoundError("flag", key)
	}
	f := list.Flags[i]
	p.Params.Flag, p.Params.UnitType = &snippets.Flag{FlagStatus: f}, f.UnitType
	var rules []string
	for _, r := range f.Rules {
		rules = append(rules, r.When)
	}
	p.fillInAttributes(rules...)
	return nil
}

// fillInAttributes replaces the placeholder attribute with the attributes that the targeting rules need, if there are any.
func (p *setupPage) fillInAttributes(rules ...string) {
	var names []string
	for _, text := range rules {
		if rule, err := targeting.Compile(text); err == nil { // An empty rule does not compile.
			names = append(names, rule.Attributes()...)
		}
	}
	if len(names) > 0 {
		p.Params.Attributes = nil
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		p.Params.Attributes = append(p.Params.Attributes, experiment.ReceivedName{Name: name, Type: forms.AttributeType(p.ReceivedNames, name)})
	}
}
