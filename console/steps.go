package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// stepLink links to the confirmation page of a state transition.
type stepLink struct {
	Step  client.Step
	Name  string
	Class string
}

// stepTexts holds the texts that describe a state transition.
type stepTexts struct {
	Button  string
	Ask     string
	Explain string
	Done    string
}

func textsOf(s client.Step) (stepTexts, bool) {
	texts, ok := map[client.Step]stepTexts{
		client.Start: {
			"Start", "Start this experiment?",
			"From now on everybody who comes and is meant to take part gets a treatment, and keeps it.", "It has started.",
		},
		client.Pause: {
			"Pause", "Pause this experiment?",
			"Nobody new joins. Those who have a treatment keep it, and what they do still counts.", "It is paused.",
		},
		client.Resume: {"Resume", "Resume this experiment?", "New people join again.", "It goes on."},
		client.Stop:   {"Stop", "Stop this experiment?", "Outcomes after the stop do not count. To let the last users convert, pause now and stop later. Choose what people get from now on:", "It has stopped."},
		client.Archive: {
			"Archive", "Archive this experiment?",
			"Nobody gets anything from it any more, and it cannot be changed again. Its result stays.", "It is archived.",
		},
		client.SwitchOff: {
			"Switch off", "Switch all treatments off?",
			"At once nobody gets a treatment any more, such as when one does harm. Nothing is lost: switch it on again, and everybody has what they had.",
			"It is switched off: nobody gets a treatment.",
		},
		client.SwitchOn: {"Switch on", "Switch the treatments on again?", "Everybody gets the treatment again that they had.", "It is switched on again."},
		client.NewRun: {
			"New run", "Begin a new run?",
			"Everybody is drawn anew, and may get another treatment than before. The result begins at nothing; that of the run before stays on this page.",
			"A new run has begun.",
		},
	}[s]
	return texts, ok
}

// textsInState is like textsOf, for an experiment in the given state. Stopping a stopped experiment changes its
// outcome, and has different texts.
func textsInState(s client.Step, state experiment.State) stepTexts {
	if s == client.Stop && state == experiment.StateStopped {
		return stepTexts{
			Button: "Ship treatment", Ask: "Ship a treatment?", Explain: "The experiment has stopped, and its result stays as it is. Choose what people get from now on:",
		}
	}
	texts, _ := textsOf(s)
	return texts
}

// stepsFrom returns a link for every transition that the API allows.
func stepsFrom(e client.Experiment) []stepLink {
	var links []stepLink
	for _, t := range experiment.Transitions() {
		if !t.Available(e.State, e.SwitchedOff) {
			continue
		}
		texts := textsInState(client.Step(t.Name), e.State)
		link := stepLink{Step: client.Step(t.Name), Name: texts.Button}
		if t.Step.To == experiment.StateRunning {
			link.Class = "primary"
		}
		links = append(links, link)
	}
	return links
}

type stepPage struct {
	client.Experiment
	stepTexts

	Step    client.Step
	Reason  string
	Outcome string // the selected outcome: keep, revert or ship:TREATMENT
	Better  string // the winning treatment according to the report
	Answer  string
	Preview []change
	Problem string

	Warnings []string // from the dry run

	Audience string   // who gets a shipped treatment: tested or everyone
	Outside  []string // describes who is outside the tested audience; if empty, there is no choice
	Enrolls  string   // before a start: which units the experiment will enroll
	Launch   *launchSummary
}

func (c *console) stepForm(v *visit) error {
	return v.showStepForm(http.StatusOK, "")
}

// showStepForm renders the confirmation page of a state transition, with a preview of its effect.
func (v *visit) showStepForm(status int, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	page := stepPage{Step: client.Step(v.r.PathValue("step")), Problem: problem, Reason: v.r.PostFormValue("reason"), Outcome: v.r.PostFormValue("outcome")}
	if _, known := textsOf(page.Step); !known {
		return errNoPage
	}
	var err error
	if page.Experiment, err = v.api.Experiment(ctx, v.r.PathValue("key")); err != nil {
		return err
	}
	page.stepTexts = textsInState(page.Step, page.State)
	if err := page.addAudience(ctx, v); err != nil {
		return err
	}
	if at := page.Start; page.Step == client.Start && at != nil && at.After(v.c.Now()) {
		page.Explain = "Nobody gets anything before " + dayAndTime(*at, v.zone) + ". From then on everybody who comes and is meant to take part gets a treatment, and keeps it."
	}
	if page.Step == client.SwitchOn && page.State == experiment.StateStopped && !page.Experiment.Outcome.Keep {
		page.Explain = explainStoppedSwitchOn(page.Experiment.Outcome)
	}
	if page.Step == client.Stop {
		page.addRecommendation(ctx, v)
	} else if problem == "" {
		would, err := v.api.MoveExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true}), page.Key, page.Step, page.Version)
		if p, ok := asProblem(err); ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusForbidden {
			page.Problem = sentence(p.Detail)
		} else if err != nil {
			return err
		}
		page.Preview, page.Warnings = newChanges(would.Changes), dependentWarnings(would.Warnings)
	}
	return v.show(status, "step", page.Button+" "+page.Title(), page)
}

// explainStoppedSwitchOn says what a stopped experiment serves after its kill switch is released.
func explainStoppedSwitchOn(o experiment.Outcome) string {
	switch {
	case o.ShipsToEveryone():
		return "The experiment has stopped. Switching it on ships " + o.Ship + " to everyone."
	case o.Ship != "":
		return "The experiment has stopped. Switching it on ships " + o.Ship + " to the tested audience."
	}
	return "The experiment has stopped and ships nothing, so nobody gets a treatment."
}

// dependentWarnings returns the API's warnings about experiments that require this experiment.
func dependentWarnings(warnings []string) (out []string) {
	for _, warning := range warnings {
		if text, ok := strings.CutPrefix(warning, "requires: "); ok {
			out = append(out, "After this step, "+text+".")
		}
	}
	return out
}

// addAudience adds which units a start or a shipped treatment would affect.
func (p *stepPage) addAudience(ctx context.Context, v *visit) error {
	if p.Step != client.Start && p.Step != client.Stop {
		return nil
	}
	layer, domains, err := v.layerAndDomains(ctx, p.Layer)
	if err != nil {
		return err
	}
	if p.Step == client.Start {
		p.Enrolls, p.Launch = enrollmentText(p.Definition, layer, domains, v), v.launchSummary(ctx, p.Definition)
		return nil
	}
	p.Outside = p.OutsideAudience([]experiment.Layer{{Key: layer.Key, Domain: layer.Domain}}, domains)
	if p.Audience = v.r.PostFormValue("audience"); p.Audience == "" && p.Experiment.Outcome.ShipsToEveryone() {
		p.Audience = "everyone"
	}
	return nil
}

func (v *visit) layerAndDomains(ctx context.Context, key string) (client.Layer, []experiment.Domain, error) {
	layer, err := v.api.Layer(ctx, key)
	if err != nil {
		return layer, nil, err
	}
	domains, err := v.api.Targets().Domains(ctx)
	return layer, domains, err
}

// addRecommendation adds the report's conclusion, and preselects the experiment's current outcome.
func (p *stepPage) addRecommendation(ctx context.Context, v *visit) {
	ctx, cancel := context.WithTimeout(ctx, budgetWithoutScript)
	defer cancel()
	r, err := v.api.Report(ctx, p.Key)
	if err == nil { // without a report, no conclusion is shown
		content.NamesOf(p.Definition).Put(&r)
		p.Answer = r.Answer
	}
	switch current := p.Experiment.Outcome; {
	case p.Outcome != "":
	case current.Ship != "":
		p.Outcome = "ship:" + current.Ship
	case current.Keep:
		p.Outcome = "keep"
	default:
		p.Outcome = "revert"
	}
}

func (c *console) takeStep(v *visit) error {
	key, step := v.r.PathValue("key"), client.Step(v.r.PathValue("step"))
	if _, known := textsOf(step); !known {
		return errNoPage
	}
	ctx, cancel := v.pageContext()
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: v.r.PostFormValue("reason")})
	version := versionOf(v.r)
	var err error
	if step == client.Stop {
		_, err = v.api.StopExperiment(ctx, key, outcomeOf(v.r.PostFormValue("outcome"), v.r.PostFormValue("audience")), version)
	} else {
		_, err = v.api.MoveExperiment(ctx, key, step, version)
	}
	if p, ok := asProblem(err); ok && (p.Type == client.ProblemLeased || p.Status == http.StatusConflict || p.Status == http.StatusUnprocessableEntity || p.Status == http.StatusPreconditionFailed) {
		return v.showStepForm(http.StatusConflict, problemText(p))
	}
	if err != nil {
		return err
	}
	done := cmp.Or(v.r.PostFormValue("done"), string(step))
	return v.redirect(Root + "experiments/" + url.PathEscape(key) + "?done=" + url.QueryEscape(done))
}

// versionOf returns the version for which a form was rendered, or 0 if the form has none.
func versionOf(r *http.Request) int64 {
	n, _ := strconv.ParseInt(r.PostFormValue("version"), 10, 64) // the API rejects an invalid version
	return n
}

// outcomeOf converts the choices of the stop form to an outcome.
func outcomeOf(text, audience string) experiment.Outcome {
	key, ship := strings.CutPrefix(text, "ship:")
	if !ship {
		key = ""
	}
	return experiment.Outcome{Ship: key, Keep: text == "keep", TestedAudience: ship && audience == "tested"}
}

// problemText returns the message to show when the API refuses a change.
func problemText(p *client.Problem) string {
	if p.Type == client.ProblemStaleETag {
		return "Somebody else has changed the experiment meanwhile. Look at it again, and repeat what you did."
	}
	if p.Type == client.ProblemLeased {
		return leasedText(p)
	}
	return sentence(p.Detail)
}

// doneText returns the confirmation message for a value of the query parameter "done".
func doneText(name string) string {
	texts, _ := textsOf(client.Step(name))
	switch name {
	case "created":
		return "It is saved as a draft. Nobody gets anything until you start it."
	case "changed":
		return "The change is saved."
	case "saved":
		return "It is saved."
	case "deleted":
		return "It is deleted. Experiments that have it keep their copy."
	case "listed":
		return "The list is replaced."
	case "tester":
		return "The tester gets this treatment from now on."
	case "untester":
		return "The tester is an ordinary customer again."
	case "excluded":
		return "No report counts this customer any more."
	case "included":
		return "Reports count this customer again."
	case "switchover":
		return "The switchover has begun. This page shows how far it is."
	}
	return texts.Done
}
