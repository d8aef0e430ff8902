package uploads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// maxDefinitionsBytes limits the size of the text, which the page renders again.
const maxDefinitionsBytes = 64 << 10

// definitionsPage is the browser version of xpd apply, which creates and updates definitions from a YAML text.
type definitionsPage struct {
	forms.Errors

	Text, Reason string   // the YAML text, and the reason for the change
	AcceptBias   bool     // apply the steps even if they bias results
	Bias         bool     // a step was refused because it would bias results
	Lines        []string // further errors in Text

	Planned bool          // the page shows a preview of Steps, and nothing was applied
	Steps   []plannedStep // the changes that make the stored definitions match Text
	Done    []string      // the descriptions of the applied steps
	Waiting []string      // the descriptions of the steps that wait for approval

	Deferred []string // the descriptions of the steps that were not taken, because they depend on a waiting step
}

// plannedStep is a step with the flags that it affects.
type plannedStep struct {
	manifest.Step

	Affected *changeview.ImpactView
	Cautions []string
}

// AffectsFlags reports whether a step changes the value of a flag for any unit.
func (p *definitionsPage) AffectsFlags() bool {
	return slices.ContainsFunc(p.Steps, func(s plannedStep) bool { return s.Affected.AffectsUnits() })
}

func uploadDefinitions(v *web.Visit) error {
	if !v.May(access.RoleExperimenter, access.RoleOwner) {
		return web.MissingRoleError("experimenter")
	}
	p := &definitionsPage{
		Errors: forms.NewErrors(), Text: strings.ReplaceAll(v.Request.PostFormValue("text"), "\r\n", "\n"), Reason: v.Posted("reason"), AcceptBias: v.Request.PostForm.Has("accept_bias"),
	}
	if v.IsPost() {
		if err := p.previewOrApply(v); err != nil {
			return err
		}
	}
	return v.Show(p.Status(), "definitions", "Upload definitions", p)
}

// parseInput parses the uploaded file, or else the text in the form.
func (p *definitionsPage) parseInput(v *web.Visit) (manifest.Set, error) {
	if file, _, err := v.Request.FormFile("file"); err == nil {
		content, err := io.ReadAll(io.LimitReader(file, maxDefinitionsBytes+1))
		if err := errors.Join(err, file.Close()); err != nil {
			return manifest.Set{}, err
		}
		p.Text = strings.ReplaceAll(strings.TrimPrefix(string(content), "\ufeff"), "\r\n", "\n")
	}
	switch {
	case len(p.Text) > maxDefinitionsBytes:
		p.Text, p.Problems["text"] = "", "The text is larger than 64 kB. Split it, or use xpd apply."
	case !utf8.ValidString(p.Text):
		p.Text, p.Problems["text"] = "", "The file is not UTF-8 text. To import a table of orders or events, use “Upload data”."
	case strings.TrimSpace(p.Text) == "":
		p.Problems["text"] = "Select a file, or paste its contents."
	default:
		want, lineProblems := manifest.Parse("this text", []byte(p.Text), forms.CompileRule)
		for _, w := range lineProblems[:min(len(lineProblems), shownRejects)] {
			p.Lines = append(p.Lines, forms.FormatLineError(w.Line, w.Field, w.Reason))
		}
		if len(p.Lines) > 0 {
			p.Problems["text"], p.Lines = p.Lines[0], p.Lines[1:]
		}
		return want, nil
	}
	return manifest.Set{}, nil
}

// previewOrApply plans the steps, and applies them if the user confirmed the same plan.
func (p *definitionsPage) previewOrApply(v *web.Visit) error {
	want, err := p.parseInput(v)
	if err != nil || p.HasErrors() {
		return err
	}
	ctx := experiment.WithNote(v.Ctx, experiment.Note{Reason: p.Reason, AcceptBias: p.AcceptBias})
	steps, err := manifest.Plan(ctx, v.API, want)
	if err != nil {
		return p.addFailure(v, err)
	}
	for _, step := range steps {
		p.Steps = append(p.Steps, plannedStep{step, changeview.DescribeImpactIfRelevant(v, step.Impact, false), slices.DeleteFunc(slices.Clone(step.Warnings), changeview.IsImpactWarning)})
	}
	if p.Planned = !v.ConfirmPreview(v.Posted("do") == "apply", p.Text, steps); p.Planned {
		return nil
	}
	return p.applySteps(ctx, v, steps)
}

// applySteps takes the steps in order, until one fails.
func (p *definitionsPage) applySteps(ctx context.Context, v *web.Visit, steps []manifest.Step) (err error) {
	manifest.Apply(ctx, steps, func(step manifest.Step, result manifest.Result) {
		switch result.Outcome {
		case manifest.Applied:
			p.Done = append(p.Done, step.What)
		case manifest.Waiting:
			p.Waiting = append(p.Waiting, step.What)
		case manifest.Deferred:
			p.Deferred = append(p.Deferred, step.What)
		case manifest.Failed:
			err = p.addFailure(v, fmt.Errorf("%s: %w", step.What, result.Err))
		}
	})
	return err
}

// addFailure shows why a step failed. If the request has ended and nothing was applied, it returns err instead.
func (p *definitionsPage) addFailure(v *web.Visit, err error) error {
	if v.Ctx.Err() != nil && len(p.Done)+len(p.Waiting) == 0 {
		return err
	}
	text := err.Error()
	if problem, ok := web.AsProblem(err); ok {
		p.Bias = problem.Type == client.ProblemBias
		detail := strings.TrimSuffix(problem.Detail, ". To make the change anyway, set accept_bias=1")
		text = strings.Replace(text, problem.Error(), strings.TrimPrefix(problem.Field+": "+detail, ": "), 1)
	}
	p.General = append(p.General, display.Sentence(text))
	return nil
}
