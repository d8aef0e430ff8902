package console

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// maxDefinitions bounds the text, which the page shows again.
const maxDefinitions = 64 << 10

// definitionsPage is xpd apply in a browser.
type definitionsPage struct {
	mistakes

	Text, Reason string
	AcceptBias   bool
	Bias         bool     // it is refused for that
	Lines        []string // mistakes in Text

	Planned bool
	Steps   []manifest.Step
	Seen    string // stands for the text and its steps, which alone can be taken
	Done    []string
}

func uploadDefinitions(v *visit) error {
	if !v.may(access.RoleExperimenter, access.RoleOwner) {
		return needsRole("experimenter")
	}
	p := &definitionsPage{
		mistakes: newMistakes(), Text: strings.ReplaceAll(v.r.PostFormValue("text"), "\r\n", "\n"), Reason: v.posted("reason"), AcceptBias: v.r.PostForm.Has("accept_bias"),
	}
	if v.posts() {
		if err := p.work(v); err != nil {
			return err
		}
	}
	return v.show(p.status(), "definitions", "Upload definitions", p)
}

// read returns what the file declares, or else the text.
func (p *definitionsPage) read(v *visit) (manifest.Set, error) {
	if file, _, err := v.r.FormFile("file"); err == nil {
		content, err := io.ReadAll(io.LimitReader(file, maxDefinitions+1))
		if err := errors.Join(err, file.Close()); err != nil {
			return manifest.Set{}, err
		}
		p.Text = strings.ReplaceAll(strings.TrimPrefix(string(content), "\ufeff"), "\r\n", "\n")
	}
	switch {
	case len(p.Text) > maxDefinitions:
		p.Text, p.Problems["text"] = "", "It has more than 64 kB. Split it, or use xpd apply."
	case !utf8.ValidString(p.Text):
		p.Text, p.Problems["text"] = "", "It is no text in UTF-8. A table of orders or events is for “Upload data”."
	case strings.TrimSpace(p.Text) == "":
		p.Problems["text"] = "Choose a file, or paste its text."
	default:
		want, wrong := manifest.Parse("this text", []byte(p.Text), compileRule)
		for _, w := range wrong[:min(len(wrong), shownRejects)] {
			p.Lines = append(p.Lines, lineText(w.Line, w.Field, w.Reason))
		}
		if len(p.Lines) > 0 {
			p.Problems["text"], p.Lines = p.Lines[0], p.Lines[1:]
		}
		return want, nil
	}
	return manifest.Set{}, nil
}

// work plans, and takes the steps if they are those that were seen.
func (p *definitionsPage) work(v *visit) error {
	want, err := p.read(v)
	if err != nil || p.any() {
		return err
	}
	ctx := experiment.WithNote(v.ctx, experiment.Note{Reason: p.Reason, AcceptBias: p.AcceptBias})
	if p.Steps, err = manifest.Plan(ctx, v.api, want); err != nil {
		return p.refuse(v, err)
	}
	plan, err := json.Marshal([]any{p.Text, p.Steps})
	if err != nil {
		return err
	}
	p.Seen = fmt.Sprintf("%x", sha256.Sum256(plan))
	if p.Planned = v.posted("do") != "apply" || v.posted("seen") != p.Seen; p.Planned {
		if v.posted("do") == "apply" {
			p.General = append(p.General, "Nothing is changed yet: the text, or what is stored, is no longer what you saw. Look at the steps again.")
		}
		return nil
	}
	for _, step := range p.Steps {
		if _, err := step.Take(ctx); err != nil {
			return p.refuse(v, fmt.Errorf("%s: %w", step.What, err))
		}
		p.Done = append(p.Done, step.What)
	}
	return nil
}

// refuse tells why a step is not taken, unless nobody is there to be told.
func (p *definitionsPage) refuse(v *visit, err error) error {
	if v.ctx.Err() != nil && len(p.Done) == 0 {
		return err
	}
	text := err.Error()
	if problem, ok := refused(err); ok {
		p.Bias = problem.Type == client.ProblemBias
		detail := strings.TrimSuffix(problem.Detail, ". To change it all the same, say accept_bias=1")
		text = strings.Replace(text, problem.Error(), strings.TrimPrefix(problem.Field+": "+detail, ": "), 1)
	}
	p.General = append(p.General, sentence(text))
	return nil
}
