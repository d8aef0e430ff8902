package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// StepLink links to the confirmation page of a state transition.
type StepLink struct {
	Step  client.Step // the transition
	Name  string      // the button text
	Class string      // the CSS class
}

// stepTexts holds the texts that describe a state transition.
type stepTexts struct {
	Button  string
	Heading string // the heading of the confirmation page
	Explain string // the effect of the transition
}

// textsOf returns the texts of a state transition, and reports whether the transition exists.
func textsOf(s client.Step) (stepTexts, bool) {
	texts, ok := map[client.Step]stepTexts{
		client.Start: {
			"Start experiment", "Start this experiment?",
			"From now on, eligible units are enrolled. Each enrolled unit gets a treatment and keeps it.",
		},
		client.Pause: {
			"Pause experiment", "Pause this experiment?",
			"No new units are enrolled. Enrolled units keep their treatments, and their events are still counted.",
		},
		client.Resume: {"Resume experiment", "Resume this experiment?", "New units are enrolled again."},
		client.Stop: {
			"Ship or stop", "Ship a treatment, or stop without shipping?",
			"Every choice stops the experiment, and this run cannot be resumed. Outcomes after the stop are not counted. " +
				"To let the last units convert, pause now and stop later.",
		},
		client.Archive: {
			"Archive experiment", "Archive this experiment?",
			"An archived experiment serves no treatments and cannot be changed. Its results stay available.",
		},
		client.SwitchOff: {
			"Switch off", "Switch off all treatments?",
			"The kill switch immediately stops serving all treatments, for example when a treatment causes harm. " +
				"Assignments are kept, so every unit gets its previous treatment when you switch the experiment on again.",
		},
		client.SwitchOn: {"Switch on", "Switch the treatments on again?", "Every unit gets its previous treatment again."},
		client.NewRun: {
			"Start new run", "Start a new run?",
			"All units are randomized again and may get a different treatment. The new run starts with no data. The results of the previous run stay available.",
		},
	}[s]
	return texts, ok
}

// textsInState is like textsOf, for an experiment in the given state. Stopping a stopped experiment changes its
// outcome, and has different texts.
func textsInState(s client.Step, state experiment.State) stepTexts {
	if s == client.Stop && state == experiment.StateStopped {
		return stepTexts{
			Button: "Ship treatment", Heading: "Ship a treatment?",
			Explain: "The experiment has stopped, and its results do not change.",
		}
	}
	texts, _ := textsOf(s)
	return texts
}

// StepsFrom returns a link for every transition that the API allows.
func StepsFrom(e client.Experiment) []StepLink {
	var links []StepLink
	for _, t := range experiment.Transitions() {
		if !t.Available(e.State, e.SwitchedOff) {
			continue
		}
		texts := textsInState(client.Step(t.Name), e.State)
		link := StepLink{Step: client.Step(t.Name), Name: texts.Button}
		if t.Step.To == experiment.StateRunning {
			link.Class = "primary"
		}
		links = append(links, link)
	}
	return links
}

// stepPage is the confirmation page of a state transition, which the API calls a step.
type stepPage struct {
	client.Experiment
	stepTexts

	Step       client.Step
	Reason     string
	Outcome    string // the selected outcome: keep, revert or ship:TREATMENT
	Better     string // the winning treatment according to the report
	Answer     string // the report's verdict
	AnswerLate bool   // the report is being computed, so the browser script fetches Answer afterwards
	Preview    []changeview.Change
	Problem    string

	Warnings []string // from the dry run

	Audience string       // who gets a shipped treatment: tested or everyone
	Outside  []string     // describes who is outside the tested audience; if empty, there is no choice
	Plan     *launch.Plan // before a start: what goes live

	AsksConclusion bool // the stop form has a field for the conclusion, because the run has none yet
	Conclusion     string

	Flags  launch.ExperimentFlags
	Impact *changeview.ImpactView // the flags that the step affects; for a stop, only after the user has chosen an outcome

	Rollouts   []launch.LiveRollout // before a stop: what the experiment ships now
	Percent    string               // the percentage of the rollout through the flags
	LiveChoice string               // the choice that leaves all rollouts as they are, if there is one

	HasMixedRollouts bool // the flags have different percentages
}

// Submit returns the text of the button that confirms the transition.
func (p *stepPage) Submit() string {
	if p.Step == client.Stop {
		return p.Impact.NameButton("Apply decision")
	}
	return p.Impact.NameButton(p.Button)
}

// haltOption explains one of the three transitions that halt an experiment.
type haltOption struct {
	Step         client.Step
	Name, Effect string
	Linked       bool // the transition is available, and is not the transition of the page
}

// HaltOptions compares Pause, Switch off and Stop. It returns nil unless the page confirms one of them for a run that has not ended.
func (p *stepPage) HaltOptions() []haltOption {
	options := []haltOption{
		{Step: client.Pause, Name: "Pause", Effect: "Use this to hold enrollment. No new units join, but enrolled units keep their treatments. You can resume later."},
		{Step: client.SwitchOff, Name: "Switch off", Effect: "Use this when a treatment causes harm. Every unit gets your application's default at once. You can switch on again."},
		{Step: client.Stop, Name: "Ship or stop", Effect: "Use this when you have decided. The run ends permanently, and you choose whether to ship a treatment."},
	}
	inProgress := p.State == experiment.StateRunning || p.State == experiment.StatePaused
	if !inProgress || !slices.ContainsFunc(options, func(o haltOption) bool { return o.Step == p.Step }) {
		return nil
	}
	if len(p.Flags) > 0 {
		options[1].Effect = "Use this when a treatment causes harm. The experiment's units get the control's value or the flag's default at once. You can switch on again."
	}
	available := StepsFrom(p.Experiment)
	for i, o := range options {
		options[i].Linked = o.Step != p.Step && slices.ContainsFunc(available, func(l StepLink) bool { return l.Step == o.Step })
	}
	return options
}

func serveStepForm(v *web.Visit) error {
	return showStepForm(v, http.StatusOK, "", nil)
}

// showStepForm renders the confirmation page of a state transition, with a preview of its effect. A stop has a preview only
// after the user has chosen an outcome, and stop is nil until then.
func showStepForm(v *web.Visit, status int, problem string, stop *stopPreview) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	page := &stepPage{Step: client.Step(v.Request.PathValue("step")), Problem: problem, Reason: v.Request.PostFormValue("reason"), Outcome: v.Request.PostFormValue("outcome")}
	if _, known := textsOf(page.Step); !known {
		return web.ErrNoPage
	}
	var err error
	if page.Experiment, err = v.API.Experiment(ctx, v.Request.PathValue("key")); err != nil {
		return err
	}
	page.stepTexts = textsInState(page.Step, page.State)
	if page.Flags, err = launch.FetchExperimentFlags(ctx, v.API, page.Experiment); err != nil {
		return err
	}
	if stop != nil {
		page.Impact, page.Warnings = stop.Impact, stop.Warnings
	}
	if err := page.addAudience(ctx, v); err != nil {
		return err
	}
	if at := page.Start; page.Step == client.Start && at != nil && at.After(v.Server.Now()) {
		page.Explain = "No unit is enrolled before " + display.DayAndTime(*at, v.Zone) + ". From then on, each eligible unit gets a treatment and keeps it."
	}
	if page.Step == client.SwitchOn && page.State == experiment.StateStopped && !page.Experiment.Outcome.Keep {
		page.Explain = explainStoppedSwitchOn(page.Experiment.Outcome)
	}
	if page.Step == client.Stop {
		if err := page.addConclusion(ctx, v); err != nil {
			return err
		}
		page.addRecommendation(ctx, v)
	} else if err := page.addDryRun(ctx, v); err != nil {
		return err
	}
	return v.Show(status, "step", page.Button+" "+page.Title(), page)
}

// addDryRun adds the effects of the step, or the reason why the API would refuse the step.
func (p *stepPage) addDryRun(ctx context.Context, v *web.Visit) error {
	var impact experiment.Impact
	dryRun, err := v.API.MoveExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true, Impact: &impact}), p.Key, p.Step, p.Version)
	p.Warnings = append(p.archiveWarnings(), dependentWarnings(dryRun.Warnings)...)
	// A user who may change the experiment can still lack the right to change one of its flags.
	refusal, isProblem := web.AsProblem(err)
	isRefused := isProblem && refusal.Status < http.StatusInternalServerError
	lacksRole := isProblem && refusal.Status == http.StatusForbidden && !v.MayChange(p.Owner)
	if isRefused && !lacksRole {
		p.Problem = cmp.Or(p.Problem, display.Sentence(refusal.Detail))
		return nil
	}
	v.ConfirmPreview(false, p.Step, impact)
	p.Impact = changeview.DescribeImpactIfRelevant(v, impact, len(p.Flags) > 0)
	p.Preview = p.Impact.CorrectEffects(changeview.NewChanges(dryRun.Changes))
	return err
}

// archiveWarnings names what units lose if the page archives an experiment that still serves a treatment.
func (p *stepPage) archiveWarnings() []string {
	switch o := p.Experiment.Outcome; {
	case p.Step != client.Archive || p.SwitchedOff:
	case o.Keep:
		return []string{"Treatments are still served. Archiving ends that permanently, and your application falls back to its defaults."}
	case o.Ship != "":
		return []string{"“" + p.TreatmentTitle(o.Ship) + "” is still shipped. Archiving ends that permanently, and your application falls back to its defaults. " +
			"Only the values that a feature flag rolls out continue. Make the treatment the default in your code before you archive."}
	}
	return nil
}

// explainStoppedSwitchOn says what a stopped experiment serves after its kill switch is released.
func explainStoppedSwitchOn(o experiment.Outcome) string {
	switch {
	case o.ShipsToEveryone():
		return "The experiment has stopped. Switching it on ships " + o.Ship + " to everyone."
	case o.Ship != "":
		return "The experiment has stopped. Switching it on ships " + o.Ship + " to the tested audience."
	}
	return "The experiment has stopped and ships nothing, so no unit gets a treatment."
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
func (p *stepPage) addAudience(ctx context.Context, v *web.Visit) error {
	layer, domains, err := launch.LayerAndDomains(ctx, v, p.Layer)
	if err != nil {
		return err
	}
	if v.UnitType = layer.UnitType; p.Step == client.Start {
		p.Plan, err = launch.LoadPlan(ctx, v, p.Definition, launch.LoadSummary(ctx, v, p.Definition))
	}
	if p.Step != client.Stop {
		return err
	}
	p.Outside = p.OutsideAudience([]experiment.Layer{{Key: layer.Key, Domain: layer.Domain}}, domains)
	if p.Audience = v.Request.PostFormValue("audience"); p.Audience == "" && p.Experiment.Outcome.ShipsToEveryone() {
		p.Audience = "everyone"
	}
	p.addRollouts(v)
	return nil
}

// addConclusion adds the field for the written conclusion, unless the run already has a conclusion.
func (p *stepPage) addConclusion(ctx context.Context, v *web.Visit) error {
	stored, err := LoadConclusion(ctx, v.API, p.Experiment, 0, true)
	p.Conclusion = web.NormalizeInput(v.Request.PostFormValue("conclusion"))
	p.AsksConclusion = p.Run != nil && (stored.Saved == nil || p.Conclusion != "")
	return err
}

// addRecommendation adds the report's verdict, and preselects the outcome of an experiment that has already stopped. A
// first stop has no preselected outcome, so that a user who means to ship cannot revert by accident.
func (p *stepPage) addRecommendation(ctx context.Context, v *web.Visit) {
	ctx, cancel := context.WithTimeout(ctx, min(v.TimeBudget(), web.BudgetWithoutScript))
	defer cancel()
	r, err := v.API.Report(ctx, p.Key)
	p.AnswerLate = err != nil && ctx.Err() != nil
	if err == nil { // without a report, no verdict is shown
		content.NamesOf(p.Definition).Put(&r) // replace keys with display names
		p.Answer = results.NewUnitNamer(p.Definition, v.UnitType)(r.Answer)
	}
	switch current := p.Experiment.Outcome; {
	case p.Outcome != "" || p.State != experiment.StateStopped:
	case current.Ship != "":
		p.Outcome = "ship:" + current.Ship
	case current.Keep:
		p.Outcome = "keep"
	default:
		p.Outcome = "revert"
	}
}

// takeStep applies the state transition that the user confirmed.
func takeStep(v *web.Visit) error {
	key, step := v.Request.PathValue("key"), client.Step(v.Request.PathValue("step"))
	if _, known := textsOf(step); !known {
		return web.ErrNoPage
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: v.Request.PostFormValue("reason")})
	version := web.VersionOf(v.Request)
	conclusion := web.NormalizeInput(v.Request.PostFormValue("conclusion"))
	if invalid, ok := errors.AsType[*experiment.InvalidError](experiment.Conclusion{Text: conclusion}.Validate()); ok && conclusion != "" {
		return showStepForm(v, http.StatusUnprocessableEntity, "Nothing was changed. "+display.Sentence("the conclusion "+invalid.Reason), nil)
	}
	var err error
	switch step { //nolint:exhaustive // the default covers all other steps
	case client.Stop:
		var preview *stopPreview
		if preview, err = previewStop(ctx, v, key, version); preview != nil {
			return showStepForm(v, http.StatusOK, "", preview)
		} else if err == nil {
			_, err = stopExperiment(ctx, v, key, version)
		}
	case client.SwitchOff: // The kill switch never waits for another preview.
		_, err = v.API.MoveExperiment(ctx, key, step, version)
	default:
		var applied bool
		applied, err = v.ApplyIfPreviewed(ctx, experiment.NoteOf(ctx), true, func(ctx context.Context) (any, error) {
			_, err := v.API.MoveExperiment(ctx, key, step, version)
			return step, err
		})
		if err == nil && !applied {
			return showStepForm(v, http.StatusOK, "", nil)
		}
	}
	if p, ok := asRefusedStep(err); ok {
		return showStepForm(v, http.StatusConflict, web.ProblemText(p), nil)
	}
	if err != nil && !web.IsChangeRequest(err) {
		return err
	}
	return finishStep(ctx, v, conclusion, err != nil)
}

// finishStep saves the conclusion of the stop form, if there is one, and leaves the confirmation page.
func finishStep(ctx context.Context, v *web.Visit, conclusion string, awaitsApproval bool) error {
	key := v.Request.PathValue("key")
	next := web.Root + "experiments/" + url.PathEscape(key) + "?done=" + url.QueryEscape(cmp.Or(v.Request.PostFormValue("done"), v.Request.PathValue("step")))
	outcome := "The experiment has stopped. "
	if awaitsApproval {
		next, outcome = web.ChangeRequestedURL, "The decision is waiting for approval. "
	}
	if conclusion == "" {
		return v.Redirect(next)
	}
	run, _ := strconv.Atoi(v.Request.PostFormValue("run")) // the API rejects an invalid run
	_, err := v.API.Conclusions().Put(ctx, key, run, conclusion)
	if p, ok := asRefusedStep(err); ok && awaitsApproval {
		err = &client.Problem{Status: p.Status, Detail: "the run continues until the approval. Keep this page open or copy the text, and save the conclusion after the approval"}
	}
	if err != nil {
		return showUnsavedConclusion(v, run, conclusion, outcome, err)
	}
	return v.Redirect(next)
}

// asRefusedStep returns err as a Problem, and reports whether the confirmation page should show the problem.
func asRefusedStep(err error) (*client.Problem, bool) {
	refusals := []int{http.StatusConflict, http.StatusUnprocessableEntity, http.StatusPreconditionFailed}
	p, ok := web.AsProblem(err)
	return p, ok && !web.IsChangeRequest(err) && (p.Type == client.ProblemLeased || slices.Contains(refusals, p.Status))
}

// outcomeOf converts the choices of the stop form to an outcome. text is "keep" (units keep their treatments), "revert" (no
// unit gets a treatment) or "ship:TREATMENT". audience is "tested" or "everyone", and applies only to shipping.
func outcomeOf(text, audience string) experiment.Outcome {
	key, ship := strings.CutPrefix(text, "ship:")
	if !ship {
		key = ""
	}
	return experiment.Outcome{Ship: key, Keep: text == "keep", TestedAudience: ship && audience == "tested"}
}
