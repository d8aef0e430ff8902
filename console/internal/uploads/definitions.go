package uploads

import (
	"context"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"path"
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
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/definitions"
)

// maxDefinitionsBytes limits the size of the text, which the page renders again.
const maxDefinitionsBytes = 2 << 20

// definitionsPage is the browser version of xpd apply, which creates and updates definitions from a YAML text.
type definitionsPage struct {
	forms.Errors
	manifest.Options

	Text, Reason string   // the YAML text, and the reason for the change
	AcceptBias   bool     // apply the steps even if they bias results
	Bias         bool     // a step biases results
	Lines        []string // further errors in Text

	Comparison *comparison         // the preview; nil once the change is applied
	Outcomes   map[string][]string // the descriptions of the steps that were taken, by outcome
}

func uploadDefinitions(v *web.Visit) error {
	if !v.May(access.RoleExperimenter, access.RoleOwner) {
		return web.MissingRoleError("experimenter")
	}
	p := &definitionsPage{
		Errors: forms.NewErrors(), Options: manifest.Options{Merge: v.Request.PostForm.Has("merge"), Prefer: v.Posted("prefer")},
		Text: strings.ReplaceAll(v.Request.PostFormValue("text"), "\r\n", "\n"), Reason: v.Posted("reason"), AcceptBias: v.Request.PostForm.Has("accept_bias"),
	}
	if v.IsPost() {
		if err := p.previewOrApply(v); err != nil {
			return err
		}
	}
	return v.Show(p.Status(), "definitions", "Upload definitions", p)
}

// downloadDefinitions sends what xpd export would write, as one file.
func downloadDefinitions(v *web.Visit) error {
	text, err := definitions.ExportFile(v.Ctx, v.API)
	if err != nil {
		return err
	}
	v.Writer.Header().Set("Content-Type", "application/yaml")
	v.Writer.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": "definitions.yaml"}))
	_, _ = v.Writer.Write(text) // a write fails only if the client has disconnected
	return nil
}

// readUploads joins the uploaded files, as the documents of one text. Of a directory, it reads the files that xpd apply would read.
func readUploads(form *multipart.Form) (text string, hasFiles bool, _ error) {
	if form == nil {
		return "", false, nil
	}
	var documents []string
	for _, header := range slices.Concat(form.File["file"], slices.DeleteFunc(slices.Clone(form.File["directory"]), isOtherFile)) {
		file, err := header.Open()
		if err != nil {
			return "", false, err
		}
		content, err := io.ReadAll(io.LimitReader(file, maxDefinitionsBytes+1))
		if err := errors.Join(err, file.Close()); err != nil {
			return "", false, err
		}
		documents = append(documents, strings.ReplaceAll(strings.TrimPrefix(string(content), "\ufeff"), "\r\n", "\n"))
	}
	return strings.Join(documents, "\n---\n"), len(form.File["file"])+len(form.File["directory"]) > 0, nil
}

// isOtherFile reports whether a file of an uploaded directory has no definitions, or is in a hidden subdirectory.
func isOtherFile(f *multipart.FileHeader) bool {
	_, params, _ := mime.ParseMediaType(f.Header.Get("Content-Disposition")) // Unlike f.Filename, the header has the directories.
	return strings.Contains(path.Dir(params["filename"]), "/.") || !slices.Contains([]string{".yaml", ".yml", ".json"}, path.Ext(f.Filename))
}

// parseInput parses the uploaded files, or else the text in the form.
func (p *definitionsPage) parseInput(v *web.Visit) (manifest.Set, error) {
	text, hasFiles, err := readUploads(v.Request.MultipartForm)
	if err != nil {
		return manifest.Set{}, err
	}
	if hasFiles { // Decisions about the earlier text do not carry over.
		p.Text, p.Prefer, p.AcceptBias = text, "", false
	}
	switch {
	case len(p.Text) > maxDefinitionsBytes:
		p.Text, p.Problems["text"] = "", "The text is larger than 2 MB. Split it, or use xpd apply."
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
	change, err := manifest.Preview(ctx, v.API, want, p.Options)
	if err != nil {
		return p.addFailure(v, err)
	}
	p.Comparison = newComparison(v, change)
	p.Bias = slices.ContainsFunc(change.Steps, func(step wire.ApplyStep) bool { return changeview.IsBiasing(step.Impact) })
	isConfirmed := v.ConfirmPreview(v.Posted("do") == "apply", p.Text, change.Digest)
	switch {
	case len(change.Conflicts) > 0:
	case isConfirmed && p.Bias && !p.AcceptBias:
		p.General = append(p.General, "Nothing was changed, because a step biases a running experiment. Accept the bias, or change the files.")
	case isConfirmed:
		err = p.apply(ctx, change)
	}
	return p.addFailure(v, err)
}

func (p *definitionsPage) apply(ctx context.Context, change manifest.Change) error {
	result, err := change.Apply(ctx)
	if p.Comparison = nil; err != nil {
		return err
	}
	p.Outcomes = map[string][]string{}
	for _, step := range result.Steps {
		p.Outcomes[step.Outcome] = append(p.Outcomes[step.Outcome], step.What)
	}
	if len(result.Steps) == 0 {
		p.Outcomes[wire.StepApplied] = []string{"record the files, so that the next upload brings only later changes"}
	}
	return nil
}

// addFailure shows why the cluster has refused the definitions. It returns any other error.
func (p *definitionsPage) addFailure(v *web.Visit, err error) error {
	problem, ok := web.AsProblem(err)
	if !ok || v.Ctx.Err() != nil {
		return err
	}
	p.Bias = p.Bias || problem.Type == client.ProblemBias
	detail := strings.TrimSuffix(problem.Detail, ". To make the change anyway, set accept_bias=1")
	p.General = append(p.General, display.Sentence(strings.TrimPrefix(problem.Field+": "+detail, ": ")))
	return nil
}
