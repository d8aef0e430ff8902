package csvimport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
)

// Suffixes that name the files beside an input.
const (
	RejectsSuffix = ".rejects.csv" // by custom: Options say where rejects go
	stateSuffix   = ".xpd-import"
)

// DefaultBatchRows makes batches that take the service about a tenth of a second.
const DefaultBatchRows = 5000

// maxBatchBytes leaves room in a body for what is around the rows.
const maxBatchBytes = client.MaxImportBytes - 1024

// Options say what to read and where to keep notes. File and Rejects are required.
type Options struct {
	File      string // path, or - for Stdin, of which no notes are kept
	Stdin     io.Reader
	Rejects   string         // file for the lines that are left out
	BatchRows int            // 0: DefaultBatchRows
	Restart   bool           // begin anew whatever the notes say
	Progress  func(Progress) // if set, called after each batch

	Format  Format
	DryRun  bool         // send nothing and write no file
	Preview func(Line)   // if set, called for each line of a dry run
	Remark  func(string) // if set, called at the end with how the file was read, where it is not a plain one
}

// Line is one line of a dry run.
type Line struct {
	Number int64
	Rows   []string // what it stands for
	Reason string   // why it is left out, if it is
}

func (o *Options) validate() error {
	if o.File == "" || o.Rejects == "" {
		return errors.New("options: File and Rejects are required")
	}
	if o.BatchRows == 0 {
		o.BatchRows = DefaultBatchRows
	}
	if o.BatchRows < 1 || o.BatchRows > client.MaxImportRows {
		return fmt.Errorf("batch rows must be 1 to %d", client.MaxImportRows)
	}
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	if o.Preview == nil {
		o.Preview = func(Line) {}
	}
	if o.Remark == nil {
		o.Remark = func(string) {}
	}
	return nil
}

// Progress tells after each batch how far an import is. Size is 0 if nobody knows.
type Progress struct {
	Bytes, Size int64 // of the input as it is stored
	Result
}

// Result accounts for the lines below the header. Rows are assignments or events;
// a line may hold several events, or none.
type Result struct {
	Lines    int64 `json:"lines"`
	Rejected int64 `json:"rejected"` // lines that are in the file of rejects
	Inserted int64 `json:"inserted"` // rows
	Present  int64 `json:"present"`  // rows that were stored before
}

// plan is one way to read lines as rows.
type plan[R any] struct {
	name    any      // identifies the plan, in JSON
	columns []string // that it needs; empty ones are none
	objects []string // of JSON, that it reads as a column each
	bind    func(*tabular.Table) (parser[R], error)
	send    func(ctx context.Context, rows []R) (client.ImportResult, error)
	// load sends a part of a large import; nil: the service takes none.
	load  func(ctx context.Context, part client.ImportPart, rows []R) (client.ImportResult, error)
	extra func(rows []R) int // bytes in a part, beyond those of their line; nil: none
}

// parser reads lines as rows, after it has surveyed some or all of them.
type parser[R any] interface {
	surveyor

	parse(fields []string) ([]R, error) // an error is the reason to reject the line
	restate(fields []string)            // so that they mean the same in a file of rejects
	describe(row R) string              // for people
	remarks() []string                  // on what was read so far
}

type surveyor interface {
	look(fields []string) (enough bool)
	settle(all bool) error        // ends the survey; all says that no line was left out
	isTotal(fields []string) bool // the last line may be one that sums up the others
}

// importer is an import under way.
type importer[R any] struct {
	o       Options
	plan    plan[R]
	src     *source
	parser  parser[R]
	rejects *rejectsFile
	remarks []string
	state   state

	batch batch[R]      // that is read
	sent  []*sending[R] // in their order
	spare batch[R]      // memory for the next one
	end   int64         // the last line, once it is known
	id    string
	parts int

	cancel context.CancelFunc // of what is under way
}

// batch is what was read since the last acknowledged one.
type batch[R any] struct {
	rows    []R
	records []tabular.Row // of each row
	bytes   int           // of the rows' JSON form
	rejects []reject
	lines   int64
	last    int64 // the last line in it
	read    int64 // bytes of the input up to there, or a little further
}

// run imports a file to its end. An error leaves notes from which the next run of
// the same import carries on.
func run[R any](ctx context.Context, o Options, p plan[R]) (_ Result, err error) {
	if err := o.validate(); err != nil {
		return Result{}, err
	}
	if sameFile(o.File, o.Rejects) {
		return Result{}, fmt.Errorf("options: the file of rejects would replace the input %s", o.File)
	}
	p.columns = slices.DeleteFunc(p.columns, func(c string) bool { return c == "" })
	src, err := open(o, p.columns, p.objects)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	im := &importer[R]{o: o, plan: p, src: src, id: uuid.NewString()}
	if im.parser, err = p.bind(src.Table); err != nil {
		return Result{}, fmt.Errorf("columns of %s: %w", o.File, err)
	}
	if err := im.survey(); err != nil {
		return Result{}, fmt.Errorf("%s: %w", o.File, err)
	}
	if o.DryRun {
		return im.preview(ctx)
	}
	if err := im.resume(); err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, im.rejects.close()) }()
	if err := im.sendAll(ctx); err != nil {
		return im.state.Result, err
	}
	im.remark()
	return im.state.Result, im.forget()
}

// surveyRows are looked at of a stream, which can be read only once.
const surveyRows = 2000

// survey lets the parser look at the lines before the first is read. Of a file it may
// look at all.
func (im *importer[R]) survey() error {
	ahead, limit := -1, surveyRows
	next := func() (tabular.Row, error) { ahead++; return im.src.Peek(ahead) }
	if im.o.File != "-" {
		again, err := open(im.o, im.plan.columns, im.plan.objects)
		if err != nil {
			return err
		}
		defer again.Close()
		next, limit = again.Next, math.MaxInt
	}
	for range limit {
		row, err := next()
		if errors.Is(err, io.EOF) {
			return im.parser.settle(true)
		}
		if err != nil {
			return err
		}
		if len(row.Fields) == len(im.src.Header) && im.parser.look(row.Fields) {
			break
		}
	}
	return im.parser.settle(false)
}

// remark tells how the file was read.
func (im *importer[R]) remark() {
	for _, text := range slices.Concat(im.src.Remarks(), im.remarks, im.parser.remarks()) {
		im.o.Remark(text)
	}
}

// preview reads the file as an import does, for people to see.
func (im *importer[R]) preview(ctx context.Context) (Result, error) {
	r := &im.state.Result
	for ctx.Err() == nil {
		rec, err := im.src.Next()
		if errors.Is(err, io.EOF) {
			im.remark()
			return *r, nil
		}
		if err != nil {
			return *r, fmt.Errorf("read %s: %w", im.o.File, err)
		}
		if im.skipsTotal(rec) {
			continue
		}
		r.Lines++
		rows, _, reason := im.read(rec)
		line := Line{Number: rec.Line, Reason: reason}
		if reason != "" {
			r.Rejected++
		}
		for _, row := range rows {
			line.Rows = append(line.Rows, im.parser.describe(row))
		}
		im.o.Preview(line)
	}
	return *r, ctx.Err()
}

// resume takes up the notes of an earlier try.
func (im *importer[R]) resume() error {
	name, errName := json.Marshal(im.plan.name)
	format, errFormat := json.Marshal(im.o.Format)
	err := errors.Join(errName, errFormat)
	if err != nil {
		return fmt.Errorf("encode what is imported: %w", err)
	}
	if im.o.Format != (Format{}) {
		name = append(name, format...)
	}
	im.state = state{Input: im.src.id, Import: string(name)}
	if im.o.Restart {
		if err := im.forget(); err != nil {
			return err
		}
	}
	if im.keepsNotes() {
		if im.state, err = loadState(im.o.File+stateSuffix, im.state); err != nil {
			return err
		}
	}
	im.rejects, err = openRejects(im.o.Rejects, im.state.RejectsBytes, im.src.Header)
	if im.rejects != nil && im.rejects.older != "" {
		im.remarks = append(im.remarks, "the rejects of an earlier import are now in "+im.rejects.older)
	}
	return err
}

// keepsNotes reports whether the input can be told from another one later.
func (im *importer[R]) keepsNotes() bool { return im.src.id != inputID{} }

func (im *importer[R]) forget() error {
	if !im.keepsNotes() {
		return nil
	}
	return forget(im.o.File + stateSuffix)
}

// sendAll reads and sends everything. After an error it notes what was stored up to there.
func (im *importer[R]) sendAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	im.cancel = cancel
	defer im.giveUp()
	return errors.Join(im.readAll(ctx), im.settle())
}

func (im *importer[R]) readAll(ctx context.Context) error {
	for {
		rec, err := im.src.Next()
		if errors.Is(err, io.EOF) {
			im.end = im.batch.last
			return im.flush(ctx)
		}
		if err != nil {
			return fmt.Errorf("read %s after line %d: %w", im.o.File, im.batch.last, err)
		}
		if rec.Line <= im.state.Line || im.skipsTotal(rec) {
			continue // done in an earlier try, or not to be done
		}
		if err := im.add(ctx, rec); err != nil {
			return err
		}
	}
}

// skipsTotal reports whether rec is the last row and sums up the ones before.
func (im *importer[R]) skipsTotal(rec tabular.Row) bool {
	if len(rec.Fields) != len(im.src.Header) || !im.parser.isTotal(rec.Fields) {
		return false
	}
	if _, err := im.src.Peek(0); !errors.Is(err, io.EOF) {
		return false
	}
	im.remarks = append(im.remarks, fmt.Sprintf("line %d is a row of totals and skipped", rec.Line))
	return true
}
