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
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Suffixes of the files that are written next to the input.
const (
	RejectsSuffix = ".rejects.csv" // the conventional suffix for Options.Rejects
	stateSuffix   = ".xpd-import"  // the suffix of the checkpoint file
)

// DefaultBatchRows is a batch size that the service stores in about 100 ms.
const DefaultBatchRows = 5000

// maxBatchBytes leaves space in the request body for the JSON around the rows.
const maxBatchBytes = client.MaxImportBytes - 1024

// Options specifies the input and the outputs of an import. File and Rejects are required.
type Options struct {
	File      string         // a path, or "-" for Stdin, which cannot be resumed
	Stdin     io.Reader      // the input if File is "-"
	Rejects   string         // the path of the file for rejected lines
	BatchRows int            // defaults to DefaultBatchRows
	Restart   bool           // ignore any checkpoint and start over
	Progress  func(Progress) // if set, called after each batch

	// Destination identifies where the rows are stored, such as the servers' addresses. An interrupted import resumes
	// only with the same value, and otherwise starts over, because another destination lacks the earlier lines.
	Destination string

	Format  Format       // overrides the detection of the file's format
	DryRun  bool         // send nothing and write no file
	Preview func(Line)   // if set, called for each line of a dry run
	Remark  func(string) // if set, called at the end with notes on how an unusual file was read
}

// Line is one line of a dry run.
type Line struct {
	Number int64    // the line number in the input
	Rows   []string // descriptions of the line's assignments or events
	Reason string   // why the line is rejected, or empty
}

// validate checks the options and fills in their defaults.
func (o *Options) validate() error {
	if o.File == "" || o.Rejects == "" {
		return errors.New("invalid options: File and Rejects are required")
	}
	if o.BatchRows == 0 {
		o.BatchRows = DefaultBatchRows
	}
	if o.BatchRows < 1 || o.BatchRows > client.MaxImportRows {
		return fmt.Errorf("invalid batch size %d: a batch must have 1 to %d rows", o.BatchRows, client.MaxImportRows)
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

// Progress reports an import's progress after each batch. Size is 0 if the input's size is unknown.
type Progress struct {
	Bytes, Size int64 // bytes read and total bytes, before decompression
	Result
}

// Result counts the lines after the header and the rows that they yield. A row is an assignment or an event. A line can
// yield several events, or none.
type Result struct {
	Lines    int64 `json:"lines"`
	Rejected int64 `json:"rejected"` // lines written to the rejects file
	Inserted int64 `json:"inserted"` // rows that were newly stored
	Present  int64 `json:"present"`  // rows that already existed
}

// plan describes how to parse lines into rows of type R and how to send the rows.
type plan[R any] struct {
	mapping      any                                     // the column mapping; its JSON encoding identifies the plan in checkpoints
	columns      []string                                // required columns; empty names are ignored
	objects      []string                                // JSON objects that are each read as one column
	extraColumns []string                                // additional columns to read
	bind         func(*tabular.Table) (parser[R], error) // finds the columns in the header and returns a parser
	send         func(ctx context.Context, rows []R) (client.ImportResult, error)
	// load sends one part of a bulk import. It is nil if the sender does not support bulk imports.
	load       func(ctx context.Context, part client.ImportPart, rows []R) (client.ImportResult, error)
	extraBytes func(rows []R) int // bytes that rows add to a part beyond their line; may be nil
	// needsLastPart is true if the nodes see the rows of a bulk import only after a part that is marked as the last.
	needsLastPart bool
}

// needsColumn reports whether the plan reads the named column in addition to the required columns.
func (p plan[R]) needsColumn(name string) bool {
	header := tabular.Table{Header: []string{name}}
	return isPropertyColumn(name) || slices.ContainsFunc(p.extraColumns, func(other string) bool {
		_, err := header.Column(other)
		return err == nil
	})
}

// parser converts lines to rows, after a scan of some or all lines has determined the columns' formats.
type parser[R any] interface {
	formatDetector

	parse(row tabular.Row) ([]R, error) // an error is the reason to reject the line
	normalize(row tabular.Row)          // rewrites the fields so that they are unambiguous in the rejects file
	describe(row R) string              // formats a row for a dry run
	remarks() []string                  // notes about the lines parsed so far
}

// formatDetector scans lines to determine the formats of ambiguous columns. inspect examines one line and reports
// whether further lines can be skipped.
type formatDetector interface {
	inspect(fields []string) (enough bool)
	resolveFormat(scannedAll bool) error // ends the scan; scannedAll is true if every line was inspected
}

// importer holds the state of a running import.
type importer[R any] struct {
	o       Options
	plan    plan[R]
	src     *source
	parser  parser[R]
	rejects *rejectsFile
	remarks []string   // the importer's own notes for Options.Remark
	state   checkpoint // the progress up to the last stored batch

	cannotSave bool // saving a checkpoint has failed

	numericColumns []int // the indexes of the columns that are parsed as numbers
	totals         cells.Totals

	batch    batch[R]     // the batch that is being filled
	uploads  []*upload[R] // pending uploads, oldest first
	recycled batch[R]     // buffers to reuse for the next batch
	end      int64        // the number of the last line, once it is known
	id       string       // the UUID of the bulk import
	parts    int          // the number of parts sent so far
	lastRow  []R          // the final row of the latest part, unless that part was marked as the last

	cancel context.CancelFunc // cancels the pending uploads
}

// batch is a group of consecutive lines whose rows are sent together.
type batch[R any] struct {
	rows      []R
	records   []tabular.Row // the source record of each row
	bytes     int           // the encoded size of the rows
	heldBytes int           // bytes of the lines that the batch keeps in memory
	rejects   []reject
	lines     int64 // the number of input lines, including rejected lines
	last      int64 // the number of the batch's last line
	bytesRead int64 // input bytes consumed, including some read-ahead
}

// runImport imports a whole file. After an error, the checkpoint lets the next run of the same import resume.
func runImport[R any](ctx context.Context, o Options, p plan[R]) (_ Result, err error) {
	if err := o.validate(); err != nil {
		return Result{}, err
	}
	if sameFile(o.File, o.Rejects) {
		return Result{}, fmt.Errorf("invalid options: the rejects file would overwrite the input file %s", o.File)
	}
	p.columns = slices.DeleteFunc(p.columns, func(c string) bool { return c == "" })
	src, err := openSource(ctx, o, p)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, src.Close()) }()
	im := &importer[R]{o: o, plan: p, src: src, id: uuid.NewString()}
	if im.parser, err = p.bind(src.Table); err != nil && src.LacksHeader() {
		return Result{}, fmt.Errorf("columns of %s: %w; if the file has no header, name its columns with --column-names", o.File, err)
	} else if err != nil {
		return Result{}, fmt.Errorf("columns of %s: %w", o.File, err)
	}
	if numbers, ok := im.parser.(numberParser); ok {
		im.numericColumns = numbers.numericColumns()
	}
	if err := im.detectFormats(ctx); err != nil {
		return Result{}, fmt.Errorf("%s: %w", o.File, err)
	}
	if o.DryRun {
		return im.dryRun(ctx)
	}
	if err := im.resume(); err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, im.rejects.close()) }()
	if err := im.sendAll(ctx); err != nil {
		return im.state.Result, err
	}
	im.reportRemarks()
	return im.state.Result, im.removeCheckpoint()
}

// streamScanRows is how many lines of a stream are scanned. A stream can be read only once, so these lines are
// buffered.
const streamScanRows = 2000

// detectFormats lets the parser inspect lines before any line is parsed. For a file, the scan can cover all lines.
func (im *importer[R]) detectFormats(ctx context.Context) error {
	ahead, limit, heldBytes := -1, streamScanRows, 0
	next := func() (tabular.Row, error) {
		ahead++
		row, err := im.src.Peek(ahead)
		heldBytes += row.Size()
		return row, err
	}
	peek := func() (tabular.Row, error) { return im.src.Peek(ahead + 1) }
	if im.o.File != "-" {
		rescan, err := openSource(ctx, im.o, im.plan)
		if err != nil {
			return err
		}
		defer rescan.Close()
		next, peek, limit = rescan.Next, rescan.peekNext, math.MaxInt
	}
	var totals cells.Totals
	for range limit {
		row, err := next()
		if errors.Is(err, io.EOF) {
			return im.parser.resolveFormat(true)
		}
		if err != nil {
			return err
		}
		isData := !totals.Skip(row, peek) && len(row.Fields) == len(im.src.Header)
		im.protectNumbers(row)
		if numbers, ok := im.parser.(numberParser); ok && isData {
			numbers.inspectDisplay(row)
		}
		if isData && im.parser.inspect(row.Fields) || heldBytes > maxHeldBytes {
			break
		}
	}
	return im.parser.resolveFormat(false)
}

// reportRemarks passes the notes on how the file was read to Options.Remark.
func (im *importer[R]) reportRemarks() {
	for _, text := range slices.Concat(im.src.Remarks(), im.totals.Remarks(), im.remarks, im.parser.remarks()) {
		im.o.Remark(text)
	}
}

// dryRun parses the file and passes each line to Options.Preview, without sending anything.
func (im *importer[R]) dryRun(ctx context.Context) (Result, error) {
	r := &im.state.Result
	for ctx.Err() == nil {
		rec, err := im.src.Next()
		if errors.Is(err, io.EOF) {
			im.reportRemarks()
			return *r, nil
		}
		if err != nil {
			return *r, fmt.Errorf("read %s: %w", im.o.File, err)
		}
		if im.totals.Skip(rec, im.src.peekNext) {
			continue
		}
		r.Lines++
		rows, _, reason := im.parseRecord(rec)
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

// resume loads the checkpoint of an earlier attempt, if any, and opens the rejects file.
func (im *importer[R]) resume() error {
	mapping, errMapping := json.Marshal(im.plan.mapping)
	format, errFormat := json.Marshal(im.o.Format)
	err := errors.Join(errMapping, errFormat)
	if err != nil {
		return fmt.Errorf("encode the column mapping for the checkpoint: %w", err)
	}
	if im.o.Format != (Format{}) {
		mapping = append(mapping, format...)
	}
	im.state = checkpoint{Input: im.src.id, Import: string(mapping), Destination: im.o.Destination}
	if im.o.Restart {
		if err := im.removeCheckpoint(); err != nil {
			return err
		}
	}
	if im.canCheckpoint() {
		if im.state, err = loadCheckpoint(im.o.File+stateSuffix, im.state); err != nil {
			return err
		}
	}
	im.rejects, err = openRejects(im.o.Rejects, im.state.RejectsBytes, im.src.Header)
	if im.rejects != nil && im.rejects.renamedTo != "" {
		im.remarks = append(im.remarks, "the rejects file of an earlier import was renamed to "+im.rejects.renamedTo)
	}
	return err
}

// canCheckpoint reports whether the input can be recognized again later, which is not the case for a stream.
// It also returns false once saving a checkpoint has failed.
func (im *importer[R]) canCheckpoint() bool { return im.src.id != inputID{} && !im.cannotSave }

// saveCheckpoint records the progress. A failure, as in a read-only directory, does not stop the import, because a
// repeated import skips the stored rows.
func (im *importer[R]) saveCheckpoint() {
	if !im.canCheckpoint() {
		return
	}
	if err := im.state.save(im.o.File + stateSuffix); err != nil {
		im.cannotSave = true
		_ = removeCheckpoint(im.o.File + stateSuffix) // An earlier checkpoint is still valid if it remains.
		im.remarks = append(im.remarks, "the import ran without checkpoints, so a repeated import reads the whole file: "+err.Error())
	}
}

func (im *importer[R]) removeCheckpoint() error {
	if !im.canCheckpoint() {
		return nil
	}
	return removeCheckpoint(im.o.File + stateSuffix)
}

// sendAll reads and sends the whole input. After an error, the checkpoint covers the batches that were stored before
// it.
func (im *importer[R]) sendAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	im.cancel = cancel
	defer im.abortUploads()
	if err := errors.Join(im.readAll(ctx), im.awaitAll()); err != nil {
		return err
	}
	return im.sendLastPart(ctx)
}

// readAll reads the lines after the checkpoint and starts an upload for each batch. It does not wait for the last uploads.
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
		switch {
		case im.totals.Skip(rec, im.src.peekNext):
		case rec.Line <= im.state.Line: // An earlier attempt has imported the line, but has not reported its remarks.
			im.parseRecord(rec)
		default:
			if err := im.addRecord(ctx, rec); err != nil {
				return err
			}
		}
	}
}
