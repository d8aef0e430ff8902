package uploads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/words"
)

// The numbers of accepted lines and rejected lines that a preview shows.
const (
	shownLines   = 5
	shownRejects = 20
)

// uploadPage is the browser version of xpd import. The user uploads a file, maps its columns, checks a dry run and
// starts the import.
type uploadPage struct {
	forms.Errors

	Assignments bool       // import assignments instead of events
	ID, File    string     // the stored upload's ID and file name
	Header      []string   // the file's column names
	Sample      fileSample // the file's first rows
	Missing     []string   // the settings that could not be guessed from a new file
	Settings    url.Values // the form's input, by the names of the flags of xpd import
	Others      []string   // the keys of the started experiments

	Lines, Rejected []csvimport.Line // the first accepted lines and the first rejected lines of the dry run
	Remarks         []string         // notes on how the file was interpreted
	Warnings        []string
	Tried, Imported *csvimport.Result // the result of the dry run, or of the import
}

// Columns returns the columns that the user can map.
func (p *uploadPage) Columns() []uploadColumn { return uploadColumns(p.Assignments) }

// Has reports whether the named field has the given value.
func (p *uploadPage) Has(name, value string) bool { return slices.Contains(p.Settings[name], value) }

// Where returns the label of a field.
func (p *uploadPage) Where(name string) string {
	labels := uploadSettings()
	for _, c := range slices.Concat(uploadColumns(true), uploadColumns(false)) {
		labels = append(labels, forms.Option{Key: c.Name, Text: c.Label})
	}
	if i := slices.IndexFunc(labels, func(o forms.Option) bool { return o.Key == name }); i >= 0 {
		return labels[i].Text
	}
	return display.SentenceCase(name)
}

// Field returns the template data for one form input.
func (p *uploadPage) Field(name, hint string) forms.Input {
	return p.Input(name, p.Where(name), p.Settings.Get(name), hint)
}

// serveUpload serves the upload form and, after a POST, the preview or the result of the import.
func serveUpload(v *web.Visit, files *uploadstore.Store) error {
	if !v.May(access.RoleExperimenter, access.RoleIngest) {
		return web.MissingRoleError("experimenter or ingest")
	}
	p := &uploadPage{Errors: forms.NewErrors(), Assignments: v.Posted("kind") == "assignments", Settings: url.Values{}}
	if v.IsPost() {
		f, err := fileOf(v, files, p)
		if err == nil && f != nil {
			err = p.previewOrImport(v, f)
		}
		if err != nil {
			return err
		}
	}
	return v.Show(p.Status(), "upload", "Upload data", p)
}

// fileOf returns the file that was uploaded with this request or an earlier one. If there is none, it returns nil and
// records an error in p.
func fileOf(v *web.Visit, files *uploadstore.Store, p *uploadPage) (*uploadstore.File, error) {
	if id := v.Posted("upload"); id != "" {
		f := files.Get(v.CSRFToken, id)
		if f == nil {
			p.Problems["file"] = "The upload is no longer available: only the node that received it keeps it, for one hour. Select the file again."
		}
		return f, nil
	}
	file, header, err := v.Request.FormFile("file")
	if err != nil {
		p.Problems["file"] = "Select a file."
		return nil, nil //nolint:nilnil // the page shows the error
	}
	defer file.Close()
	if header.Size > uploadstore.MaxFileBytes {
		p.Problems["file"] = "The file is larger than 20 MB. Compress it as .zip or .gz, or use xpd import."
		return nil, nil //nolint:nilnil // the page shows the error
	}
	return files.Put(v.CSRFToken, header.Filename, file)
}

// previewOrImport reads the form. It imports the file if the user confirmed the previewed settings, and otherwise does
// a dry run.
func (p *uploadPage) previewOrImport(v *web.Visit, f *uploadstore.File) error {
	f.Busy.Lock()
	defer f.Busy.Unlock()
	for _, c := range p.Columns() {
		p.Settings.Set(c.Name, v.Request.PostFormValue(c.Name))
	}
	for _, o := range uploadSettings() {
		p.Settings.Set(o.Key, v.Posted(o.Key))
	}
	p.Settings["property"] = v.Request.PostForm["property"]
	rows, err := rowsFromHeader(f.Path(), p.Settings)
	if err != nil {
		p.Problems["file"] = p.formatError(err, f)
		return nil
	}
	p.ID, p.File, p.Header, p.Sample = f.ID, f.Name, nonemptyCells(rows[0]), newFileSample(rows)
	isNewFile, columns := v.Posted("upload") == "", sampleColumns(rows)
	if isNewFile {
		guessColumns(p.Header, p.Assignments, p.Settings)
		columns.refineGuesses(p.Assignments, p.Settings)
		p.Settings.Set("unit-type", "user")
		p.Settings.Set("time-zone", v.Zone.String())
	}
	if err := p.checkAgainstCatalog(v); err != nil {
		return err
	}
	run := p.newImportFunc(v)
	p.Warnings = append(p.Warnings, columns.warnOfMapping(p.Settings)...)
	if p.HasErrors() {
		if isNewFile {
			p.reportErrorsAsMissing()
		}
		return nil
	}
	settings := p.Settings.Encode()
	o := csvimport.Options{
		File: f.Path(), Rejects: f.RejectsPath(), Restart: f.Imported != settings, Remark: func(text string) { p.Remarks = append(p.Remarks, p.flagsToLabels(text)) },
		Format: csvimport.Format{
			Separator: p.Settings.Get("separator"), Encoding: p.Settings.Get("encoding"), Sheet: p.Settings.Get("sheet"), ColumnNames: p.Settings.Get("column-names"),
			FillMerged: p.Settings.Get("fill-merged"), NullValues: p.Settings.Get("null-values"),
		},
	}
	if o.DryRun = !v.ConfirmPreview(v.Posted("do") == "import", f.ID, settings); o.DryRun {
		o.Preview = p.addPreviewLine
	} else {
		f.Imported = settings
	}
	result, err := run(o)
	_, isProblem := web.AsProblem(err)
	_, fixable := forms.AsFixableProblem(err)
	switch {
	case errors.Is(err, context.DeadlineExceeded) && !o.DryRun:
		p.General = append(p.General, words.Count(result.Lines)+" lines were processed before the timeout. Click “Import file” again to continue. No line is stored twice.")
		p.Tried = &csvimport.Result{}
	case isProblem && !fixable, errors.Is(err, context.DeadlineExceeded):
		return err
	case err != nil:
		p.General = append(p.General, p.formatError(err, f))
	case o.DryRun:
		p.Tried = &result
	default:
		p.Imported = &result
	}
	return nil
}

// reportErrorsAsMissing turns the form's errors into instructions, for a user who has not had a chance to enter anything.
func (p *uploadPage) reportErrorsAsMissing() {
	for _, name := range p.Wrong() {
		p.Missing = append(p.Missing, p.Where(name)+": "+p.Problems[name])
	}
	clear(p.Problems)
}

// newImportFunc returns a function that runs the import that the form describes. It records missing settings in p.
func (p *uploadPage) newImportFunc(v *web.Visit) func(csvimport.Options) (csvimport.Result, error) {
	for _, name := range []string{"unit-column", "treatment-column"} {
		if p.Settings.Has(name) && p.Settings.Get(name) == "" {
			p.Problems[name] = "Select a column."
		}
	}
	if p.Assignments {
		a := assignmentsOf(p.Settings)
		if a.Experiment == "" {
			p.Problems["experiment"] = "Enter the experiment that these assignments belong to. The experiment must have been started."
		}
		if a.AssignedAtColumn == "" {
			p.Warnings = append(p.Warnings,
				"Without a time column, all users are treated as exposed at the start of the run, and their earlier events are not counted.")
		}
		return func(o csvimport.Options) (csvimport.Result, error) {
			return csvimport.ImportAssignments(v.Ctx, v.API, o, a)
		}
	}
	e := eventsOf(p.Settings, p.Problems)
	if e.OccurredAtColumn == "" {
		p.Warnings = append(p.Warnings, "Without a time column, all events get the current time.")
	}
	return func(o csvimport.Options) (csvimport.Result, error) { return csvimport.ImportEvents(v.Ctx, v.API, o, e) }
}

// checkAgainstCatalog validates the form against the existing experiments and layers, if the viewer may see them.
func (p *uploadPage) checkAgainstCatalog(v *web.Visit) error {
	if !v.May(web.ReaderRoles()...) {
		return nil
	}
	s, err := inventory.LoadCatalog(v.Ctx, v)
	if err != nil {
		return err
	}
	key, unitType := p.Settings.Get("experiment"), p.Settings.Get("unit-type")
	started := inventory.FindDependents(s.Experiments, func(e client.Experiment) bool { return e.Run != nil })
	for _, e := range started[:min(len(started), forms.MaxOptions)] {
		p.Others = append(p.Others, e.Key)
	}
	if key != "" && !slices.ContainsFunc(started, func(e client.Experiment) bool { return e.Key == key }) {
		p.Problems["experiment"] = "No experiment with this key has been started."
	}
	if !slices.ContainsFunc(s.Layers, func(l client.Layer) bool { return l.UnitType == unitType }) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("No experiment has the unit type “%s”, so no experiment will count these rows.", unitType))
	}
	return nil
}

// addPreviewLine keeps the first lines of a dry run.
func (p *uploadPage) addPreviewLine(l csvimport.Line) {
	const longest = 500
	switch {
	case l.Reason != "" && len(p.Rejected) < shownRejects:
		p.Rejected = append(p.Rejected, csvimport.Line{Number: l.Number, Reason: fmt.Sprintf("%.*s", longest, p.flagsToLabels(l.Reason))})
	case l.Reason == "" && len(p.Lines) < shownLines:
		text := cmp.Or(strings.Join(l.Rows, "; "), "nothing to store")
		p.Lines = append(p.Lines, csvimport.Line{Number: l.Number, Rows: []string{fmt.Sprintf("%.*s", longest, text)}})
	}
}

var importFlag = regexp.MustCompile(`--[a-z][a-z-]+`)

// flagsToLabels replaces the flags of xpd import in a message with the form's labels.
func (p *uploadPage) flagsToLabels(text string) string {
	return importFlag.ReplaceAllStringFunc(text, func(flag string) string { return "“" + p.Where(flag[2:]) + "”" })
}

// formatError formats an import error without the path of the temporary file.
func (p *uploadPage) formatError(err error, f *uploadstore.File) string {
	return display.Sentence(strings.NewReplacer(f.Path()+": ", "", f.Path(), f.Name).Replace(p.flagsToLabels(err.Error())))
}

// serveRejects sends the rejects file of an import.
func serveRejects(v *web.Visit, files *uploadstore.Store) error {
	f := files.Get(v.CSRFToken, v.Request.FormValue("upload"))
	if f == nil {
		return web.ErrNoPage
	}
	file, err := os.Open(f.RejectsPath())
	if err != nil {
		return web.ErrNoPage
	}
	defer file.Close()
	v.Writer.Header().Set("Content-Type", "text/csv; charset=utf-8")
	v.Writer.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": f.Name + csvimport.RejectsSuffix}))
	http.ServeContent(v.Writer, v.Request, "", v.Server.Now(), file)
	return nil
}
