package flags

import (
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// ruleRow is a rule or an experiment in a flag's ordered list. The page shows the row as a sentence, and its inputs on request.
type ruleRow struct {
	experiment.ListedRule

	Index  int // in flagForm.Rules, or in flagForm.Leading if Number is 0
	Inputs flagRuleForm

	IsOpen       bool // the inputs are shown
	IsIncomplete bool // an input is invalid, so there is no sentence
	IsSkipped    bool // the experiment that has shipped the rule is switched off

	Test   *client.Experiment // the experiment at this position, if it exists and sets the flag
	Served client.Experiment  // Test, switched off while the flag is switched off
	Share  string             // the share of all units that Test enrolls
	Arms   []armValue
}

// armValue is the value that a treatment gives a flag.
type armValue struct {
	experiment.Treatment

	Value *experiment.Value // nil if the treatment does not set the flag
}

// addRows describes the form's default value, and its rules and experiments in the order of their evaluation. The description
// therefore includes unsaved edits.
func (p *flagPage) addRows(v *web.Visit) error {
	problems := forms.Problems{}
	edited := experiment.FlagStatus{LeadingExperiments: p.Form.Leading}
	edited.FlagDefinition = p.Form.parse(problems, p.Stored.FlagDefinition, v.Zone)
	if problems["default"] == "" {
		p.Default = &edited.Default
	}
	for i, r := range edited.ListRules() {
		row := ruleRow{ListedRule: r, Index: i, Inputs: flagRuleForm{Experiment: r.Experiment, IsPosition: true}}
		if r.Number > 0 {
			prefix := ruleInput(r.Number-1, "")
			row.Index, row.Inputs = r.Number-1, p.Form.Rules[r.Number-1]
			row.IsIncomplete = (&forms.Errors{Problems: problems}).HasProblems(prefix)
			row.IsOpen = p.HasProblems(prefix) || strings.HasPrefix(p.Focus, prefix) || v.Posted("do") == "add-step:"+strconv.Itoa(row.Index)
			row.IsSkipped = slices.ContainsFunc(p.Stored.SkippedRules, func(number int) bool { return p.Stored.Rules[number-1].Experiment == r.Experiment })
		}
		if row.Inputs.IsPosition && slices.Contains(p.Stored.Experiments, r.Experiment) {
			if err := row.loadExperiment(v, p.Stored); err != nil {
				return err
			}
		}
		p.Rows = append(p.Rows, row)
	}
	return nil
}

func (r *ruleRow) loadExperiment(v *web.Visit, f experiment.FlagStatus) error {
	e, err := v.API.Experiment(v.Ctx, r.Experiment)
	if err != nil {
		return err
	}
	layer, domains, err := launch.LayerAndDomains(v.Ctx, v, e.Layer)
	if err != nil {
		return err
	}
	r.Test, r.Share = &e, launch.TrafficOf(layer, domains).At(e.Definition, v.Server.Now())
	r.Served = launch.ExperimentFlags{f}.ApplyKillSwitches(e)
	for _, t := range e.Treatments {
		arm := armValue{Treatment: t}
		if value, ok := t.Values[f.Key]; ok {
			arm.Value = &value
		}
		r.Arms = append(r.Arms, arm)
	}
	return nil
}
