package experimentpage

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/report/content"
)

// readDimensions returns content.Settings.By. The page's form sends each dimension in an input of its own.
func readDimensions(v *web.Visit) string {
	var dimensions []string
	for _, typed := range v.Request.URL.Query()["by"] {
		if typed = strings.TrimSpace(typed); typed != "" {
			dimensions = append(dimensions, typed)
		}
	}
	return strings.Join(dimensions, ",")
}

// offerDimensions sets the tabs and the suggestions of the page. properties are the common properties of events.
func (p *breakdownPage) offerDimensions(v *web.Visit, e client.Experiment, properties []string) error {
	offer := func(by string) forms.Option { return forms.Option{Key: by, Text: content.DescribeDimensions(by)} }
	for _, name := range slices.Concat(e.KeepAttributes, properties, []string{content.ReturningDimension}) {
		if !slices.Contains(p.Tabs, offer(name)) {
			p.Tabs = append(p.Tabs, offer(name))
		}
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	all, err := v.API.Experiments(ctx, "")
	p.Suggestions = slices.Clone(p.Tabs)
	for _, other := range all {
		if other.Layer != e.Layer && runTogether(e, other) && len(p.Suggestions) < forms.MaxOptions {
			p.Suggestions = append(p.Suggestions, offer(content.ExperimentPrefix+other.Key))
		}
	}
	return err
}

// runTogether reports whether the latest runs of two experiments overlap in time.
func runTogether(a, b client.Experiment) bool {
	endsBefore := func(a, b client.Experiment) bool {
		return a.Run.StoppedAt != nil && a.Run.StoppedAt.Before(b.Run.StartedAt)
	}
	return a.Run != nil && b.Run != nil && !endsBefore(a, b) && !endsBefore(b, a)
}

// ByText returns the dimensions in words.
func (p *breakdownPage) ByText() string { return content.DescribeDimensions(p.By) }

// Grouping says how each dimension groups the units.
func (p *breakdownPage) Grouping() (sentences []string) {
	for _, d := range content.SplitDimensions(p.By) {
		key, isExperiment := strings.CutPrefix(d, content.ExperimentPrefix)
		switch {
		case isExperiment:
			sentences = append(sentences, "The value (unknown) stands for the "+p.Units+" who are not in the experiment "+key+".")
		case d == content.ReturningDimension:
			sentences = append(sentences, "Returning "+p.Units+" had an event at least a day before their exposure.")
		case slices.Contains(p.keptAttributes, d):
			sentences = append(sentences, "The "+p.Units+" are grouped by the "+d+" that was kept with their assignment, or else by their events.")
		default:
			sentences = append(sentences, "The "+p.Units+" are grouped by their last "+d+" before exposure, or else by their first value after exposure.")
		}
	}
	return sentences
}
