package console

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// stepLink leads to the page that asks whether to take a step.
type stepLink struct {
	Step  client.Step
	Name  string
	Class string
}

// stepWords say what a step does.
type stepWords struct {
	Button  string
	Ask     string
	Explain string
	Done    string
}

func wordsOf(s client.Step) (stepWords, bool) {
	texts, ok := map[client.Step]stepWords{
		client.Start: {
			"Start", "Start this experiment?",
			"From now on everybody who comes and is meant to take part gets a treatment, and keeps it.", "It has started.",
		},
		client.Pause: {
			"Pause", "Pause this experiment?",
			"Nobody new joins. Those who have a treatment keep it, and what they do still counts.", "It is paused.",
		},
		client.Resume: {"Resume", "Resume this experiment?", "New people join again.", "It goes on."},
		client.Stop:   {"Stop", "Stop this experiment?", "Its result is final then. Choose what people get from now on:", "It has stopped."},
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

// stepsFrom returns what can be done with an experiment, the most likely first.
func stepsFrom(e client.Experiment) []stepLink {
	var steps []client.Step
	switch e.State {
	case experiment.StateDraft:
		steps = []client.Step{client.Start, client.Archive}
	case experiment.StateRunning:
		steps = []client.Step{client.Stop, client.Pause, client.NewRun}
	case experiment.StatePaused:
		steps = []client.Step{client.Resume, client.Stop, client.NewRun}
	case experiment.StateStopped:
		steps = []client.Step{client.NewRun, client.Archive}
	case experiment.StateArchived:
	}
	if e.State.Live() {
		off := client.SwitchOff
		if e.SwitchedOff {
			off = client.SwitchOn
		}
		steps = append(steps, off)
	}
	var links []stepLink
	for i, s := range steps {
		texts, _ := wordsOf(s)
		link := stepLink{Step: s, Name: texts.Button}
		if i == 0 && (s == client.Start || s == client.Resume) {
			link.Class = "primary"
		}
		links = append(links, link)
	}
	return links
}

type stepPage struct {
	client.Experiment
	stepWords

	Step    client.Step
	Reason  string
	Outcome string // what is chosen: keep, revert, or ship: and a treatment
	Better  string // that the report calls the winner
	Answer  string
	Preview []change
	Problem string
}

func (c *console) stepForm(v *visit) error {
	return v.askStep(http.StatusOK, "")
}

// askStep shows what a step would do, and asks for it.
func (v *visit) askStep(status int, problem string) error {
	ctx, cancel := v.soon()
	defer cancel()
	page := stepPage{Step: client.Step(v.r.PathValue("step")), Problem: problem, Reason: v.r.PostFormValue("reason"), Outcome: v.r.PostFormValue("outcome")}
	var known bool
	if page.stepWords, known = wordsOf(page.Step); !known {
		return errNoPage
	}
	var err error
	if page.Experiment, err = v.api.Experiment(ctx, v.r.PathValue("key")); err != nil {
		return err
	}
	if at := page.Start; page.Step == client.Start && at != nil && at.After(v.c.Now()) {
		page.Explain = "Nobody gets anything before " + dayAndTime(*at, v.zone) + ". From then on everybody who comes and is meant to take part gets a treatment, and keeps it."
	}
	if page.Step == client.Stop {
		page.recommend(ctx, v)
	} else if problem == "" {
		would, err := v.api.MoveExperiment(experiment.WithNote(ctx, experiment.Note{DryRun: true}), page.Key, page.Step, page.Version)
		if p, ok := refused(err); ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusForbidden {
			page.Problem = sentence(p.Detail)
		} else if err != nil {
			return err
		}
		page.Preview = newChanges(would.Changes)
	}
	return v.show(status, "step", page.Button+" "+page.Title(), page)
}

// recommend chooses what the report speaks for.
func (p *stepPage) recommend(ctx context.Context, v *visit) {
	ctx, cancel := context.WithTimeout(ctx, quickly)
	defer cancel()
	r, err := v.api.Report(ctx, p.Key)
	if err == nil { // otherwise nothing is recommended
		content.NamesOf(p.Definition).Put(&r)
		p.Answer = r.Answer
	}
	if p.Outcome == "" {
		p.Outcome = "revert"
	}
}

func (c *console) takeStep(v *visit) error {
	key, step := v.r.PathValue("key"), client.Step(v.r.PathValue("step"))
	if _, known := wordsOf(step); !known {
		return errNoPage
	}
	ctx, cancel := v.soon()
	defer cancel()
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: v.r.PostFormValue("reason")})
	version := versionOf(v.r)
	var err error
	if step == client.Stop {
		_, err = v.api.StopExperiment(ctx, key, outcomeOf(v.r.PostFormValue("outcome")), version)
	} else {
		_, err = v.api.MoveExperiment(ctx, key, step, version)
	}
	if p, ok := refused(err); ok && (p.Type == client.ProblemLeased || p.Status == http.StatusConflict || p.Status == http.StatusUnprocessableEntity || p.Status == http.StatusPreconditionFailed) {
		return v.askStep(http.StatusConflict, problemText(p))
	}
	if err != nil {
		return err
	}
	return v.goTo(Root + "experiments/" + url.PathEscape(key) + "?done=" + url.QueryEscape(string(step)))
}

// versionOf returns the version that a form was made for, 0 if it says none.
func versionOf(r *http.Request) int64 {
	n, _ := strconv.ParseInt(r.PostFormValue("version"), 10, 64) // the API refuses what is no version
	return n
}

// outcomeOf reads what people choose when they stop an experiment.
func outcomeOf(text string) experiment.Outcome {
	key, ship := strings.CutPrefix(text, "ship:")
	if !ship {
		key = ""
	}
	return experiment.Outcome{Ship: key, Keep: text == "keep"}
}

// problemText is what the API says of a change that it refuses.
func problemText(p *client.Problem) string {
	if p.Type == client.ProblemStaleETag {
		return "Somebody else has changed the experiment meanwhile. Look at it again, and repeat what you did."
	}
	if p.Type == client.ProblemLeased {
		return leasedText(p)
	}
	return sentence(p.Detail)
}

// doneText says what somebody has done, by the name that the address has for it.
func doneText(name string) string {
	texts, _ := wordsOf(client.Step(name))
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
