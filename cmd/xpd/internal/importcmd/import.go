package importcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	_ "time/tzdata" // time zones by name, also on a host without them

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
)

// Import holds the commands that load files.
type Import struct {
	Assignments importAssignmentsCmd `cmd:"" help:"Import assignments from another system."`
	Events      importEventsCmd      `cmd:"" help:"Import events from another system."`
	Archived    importArchivedCmd    `cmd:"" help:"Restore events from the files of xpd archive."`
}

// importFlags are the flags that the imports of assignments and events share.
type importFlags struct {
	File      string        `arg:"" placeholder:"PATH" help:"File to import, or - for standard input: delimited text (such as CSV), JSON, Parquet or .xlsx. The file can be compressed as .gz, .zip, .zst or .bz2."`
	UnitType  string        `placeholder:"TYPE" help:"Type of the units in the file (default: user)."`
	Rejects   string        `type:"path" placeholder:"FILE" help:"File for rejected rows (default: the input's name plus .rejects.csv)."`
	BatchRows int           `default:"5000" placeholder:"N" help:"Rows per batch, at most 10000. With the default, the server uses larger batches where possible."`
	Restart   bool          `help:"Start from the beginning instead of resuming an interrupted import."`
	DryRun    bool          `help:"Show how the first rows are parsed and which rows would be rejected, without importing anything."`
	Timeout   time.Duration `default:"2m" placeholder:"DURATION" help:"Maximum time to retry a batch."`
	JSON      bool          `help:"Print the result as JSON."`

	parsingFlags      `group:"Parsing options, for formats that xpd cannot detect:"`
	clientflags.Flags `envprefix:"XPD_"`
}

// parsingFlags set the file and cell formats, which the import otherwise detects or reports as ambiguous.
type parsingFlags struct {
	TimeZone     string `placeholder:"ZONE" aliases:"tz" help:"Time zone of timestamps without an offset, such as UTC, Europe/Berlin or +01:00."`
	DateOrder    string `placeholder:"ORDER" help:"Field order in dates such as 03/04/2026: dmy, mdy or ymd."`
	DecimalMark  string `placeholder:"MARK" help:"Decimal separator in numbers such as 1,234: point or comma."`
	WholeAmounts string `placeholder:"UNIT" help:"Unit of whole amounts, such as 20: minor (cents) or major (default: minor, if all amounts are plain whole numbers)."`
	ExactIDs     bool   `name:"exact-ids" help:"Import IDs verbatim: keep surrounding spaces, and accept IDs such as 17.0 or 1.2E+11."`
	Separator    string `placeholder:"CHARACTER" help:"Field separator: comma, semicolon, tab or a single character."`
	Encoding     string `placeholder:"NAME" help:"Character encoding of the file, such as windows-1252."`
	Sheet        string `placeholder:"NAME" help:"Sheet of a workbook to read, or '*' for all visible sheets that have the columns (default: the first such sheet)."`
	ColumnNames  string `placeholder:"NAME,..." help:"Names of all columns, in order, for a file without a header."`
	FillMerged   string `placeholder:"COLUMN,..." help:"Columns of a workbook in which every row of a merged cell gets the cell's value (default: only the first row)."`
	NullValues   string `placeholder:"TEXT,..." help:"Texts that stand for an empty cell in any column, such as NULL."`
}

// reading returns the options that say how to interpret ambiguous cells, such as dates and amounts.
func (f parsingFlags) reading() csvimport.Reading {
	return csvimport.Reading{
		TimeZone: f.TimeZone, DateOrder: f.DateOrder, DecimalMark: f.DecimalMark, WholeAmounts: f.WholeAmounts, ExactIDs: f.ExactIDs,
	}
}

func (f parsingFlags) format() csvimport.Format {
	return csvimport.Format{
		Separator: f.Separator, Encoding: f.Encoding, Sheet: f.Sheet, ColumnNames: f.ColumnNames, FillMerged: f.FillMerged, NullValues: f.NullValues,
	}
}

type importAssignmentsCmd struct {
	importFlags

	Experiment       string    `required:"" placeholder:"KEY" help:"Key of the experiment, which must have been started."`
	UnitColumn       string    `required:"" placeholder:"COLUMN" help:"Column with the unit ID."`
	TreatmentColumn  string    `required:"" placeholder:"COLUMN" help:"Column with the treatment's key."`
	AssignedAtColumn string    `xor:"at" placeholder:"COLUMN" help:"Column with the time of assignment, such as 2026-01-31T15:04:05Z."`
	AssignedAt       time.Time `xor:"at" placeholder:"TIME" help:"Assignment time for all units (default: the start of the run)."`
	NoExposure       bool      `help:"Do not record exposures. Reports exclude units until they are exposed."`
}

// Run imports the assignments in the file.
func (c *importAssignmentsCmd) Run(ctx context.Context, s command.Streams) error {
	warning := ""
	if c.AssignedAtColumn == "" && c.AssignedAt.IsZero() && !c.NoExposure {
		warning = "no assignment time was given, so the units count as exposed at the start of the run, and their earlier events are not counted. " +
			"If the units were exposed at other times, import them with --assigned-at-column or --assigned-at, now or later"
	}
	return c.runImport(ctx, s, importKind{"assignments", warning}, func(ctx context.Context, sender batchSender, o csvimport.Options) (csvimport.Result, error) {
		if !o.DryRun {
			o.Destination += " " + sender.describeRun(ctx, c.Experiment)
		}
		return csvimport.ImportAssignments(ctx, sender, o, csvimport.Assignments{
			Experiment: c.Experiment, UnitType: c.unitType(), UnitColumn: c.UnitColumn, TreatmentColumn: c.TreatmentColumn,
			AssignedAtColumn: c.AssignedAtColumn, AssignedAt: c.AssignedAt, NoExposure: c.NoExposure,
			Reading: c.reading(),
		})
	})
}

type importEventsCmd struct {
	importFlags

	UnitColumn       string    `required:"" placeholder:"COLUMN" help:"Column with the unit ID."`
	Event            []string  `placeholder:"TYPE=COLUMN[:bool]" help:"Event type and the column that holds it. TRUE creates an event, a number creates an event with that value, and FALSE or an empty cell creates no event. With :bool, 1 and 0 mean TRUE and FALSE. With :number, 0 creates an event even if the column has only 0 and 1. Repeatable."`
	TypeColumn       string    `xor:"type" placeholder:"COLUMN" help:"Column with the event type, for a file with one event per row."`
	Type             string    `xor:"type" aliases:"event-type" placeholder:"TYPE" help:"Event type of all rows, for a file with one event per row."`
	PurchaseType     []string  `default:"purchase" placeholder:"TYPE" help:"Event type that marks a purchase in the file, such as order_completed. Repeatable."`
	RefundType       []string  `placeholder:"TYPE" help:"Event type that marks a refund in the file, such as order_refunded. The amount is subtracted, whether it is positive or negative. Repeatable."`
	ValueColumn      string    `placeholder:"COLUMN" help:"Column with the value of events other than purchases."`
	ItemColumn       string    `placeholder:"COLUMN" help:"Column with the viewed or purchased item, for recommendations. Rows with different items are different events."`
	Property         []string  `placeholder:"COLUMN" help:"Column to store as an event property, such as device. Repeatable."`
	EventIDColumn    string    `name:"event-id-column" placeholder:"COLUMN" help:"Column with a stable ID for each row. Without this flag, identical rows count as one event."`
	OccurredAtColumn string    `xor:"at" placeholder:"COLUMN" help:"Column with the time of the event, such as 2026-01-31T15:04:05Z."`
	OccurredAt       time.Time `xor:"at" placeholder:"TIME" help:"Time of all events (default: the time of the import)."`
	ItemsTotalColumn string    `placeholder:"COLUMN" help:"Column with the total of a purchase: in whole minor units, such as 1999, or with a fraction, such as 19.99."`
	DiscountsColumn  string    `placeholder:"COLUMN" help:"Column with the discounts of a purchase, in the same format as the total."`
	CurrencyColumn   string    `xor:"currency" placeholder:"COLUMN" help:"Column with the currency of a purchase."`
	Currency         string    `xor:"currency" placeholder:"CODE" help:"Currency of all purchases, such as EUR."`
	OrderColumn      string    `placeholder:"COLUMN" help:"Column with the order ID of a purchase. The latest purchase of an order determines the order's value."`
	ChangedAtColumn  string    `placeholder:"COLUMN" help:"Column with the time at which the order last changed, such as updated_at. Each row is then a version of its order, and applies from that time. An empty cell means the time of placing. Requires --order-column."`
}

// Run imports the events in the file.
func (c *importEventsCmd) Run(ctx context.Context, s command.Streams) error {
	events := csvimport.Events{
		UnitType: c.unitType(), UnitColumn: c.UnitColumn, IDColumn: c.EventIDColumn,
		OccurredAtColumn: c.OccurredAtColumn, OccurredAt: c.OccurredAt,
		PropertyColumns: c.Property, ItemColumn: c.ItemColumn,
		Type: c.Type, TypeColumn: c.TypeColumn, RefundTypes: c.RefundType, ValueColumn: c.ValueColumn,
		ItemsTotalColumn: c.ItemsTotalColumn, DiscountsColumn: c.DiscountsColumn,
		CurrencyColumn: c.CurrencyColumn, Currency: c.Currency, OrderColumn: c.OrderColumn, ChangedAtColumn: c.ChangedAtColumn,
		Reading: c.reading(),
	}
	if len(c.PurchaseType) > 0 { // The checkpoints of earlier releases have the first type in its own field.
		events.PurchaseType, events.PurchaseTypes = c.PurchaseType[0], c.PurchaseType[1:]
	}
	for _, text := range c.Event {
		column, err := csvimport.ParseEventColumn(text)
		if err != nil {
			return fmt.Errorf("--event: %w", err)
		}
		events.Columns = append(events.Columns, column)
	}
	if len(c.Event) == 0 && c.ItemsTotalColumn == "" && c.Type == "" && c.TypeColumn == "" {
		return errors.New("nothing to import: specify the column with the event type (--type-column), " +
			"or the columns that hold events (--event or --items-total-column)")
	}
	return c.runImport(ctx, s, importKind{name: "events"}, func(ctx context.Context, sender batchSender, o csvimport.Options) (csvimport.Result, error) {
		return csvimport.ImportEvents(ctx, sender, o, events)
	})
}

// importKind names the kind of rows that an import loads ("assignments" or "events"), with an optional warning to print first.
type importKind struct{ name, warning string }

// runImport calls run to perform an import, shows the progress and prints the result. The exit code is 3 if lines were rejected.
func (f importFlags) runImport(
	ctx context.Context, s command.Streams, kind importKind,
	run func(ctx context.Context, sender batchSender, o csvimport.Options) (csvimport.Result, error),
) error {
	var notes []string
	o := csvimport.Options{
		File: f.File, Stdin: s.In, Rejects: f.rejectsPath(), BatchRows: f.BatchRows, Restart: f.Restart, Format: f.format(),
		Remark: func(text string) { notes = append(notes, text) },
	}
	if f.DryRun {
		return f.preview(s, &notes, func(show func(csvimport.Line)) (csvimport.Result, error) {
			o.DryRun, o.Preview = true, show
			return run(ctx, batchSender{}, o)
		})
	}
	conn, c, err := command.OpenService(f.Flags, s)
	if err != nil {
		return err
	}
	display.Warn(s.Err, kind.warning)
	display.Warn(s.Err, f.unitTypeWarning(ctx, c, kind.name == "events"))
	p := newProgress(s.Err, kind.name)
	o.Progress, o.Destination = p.show, strings.Join(conn.Servers, ",")
	result, err := run(ctx, batchSender{c, f.Timeout}, o)
	p.end()
	if err != nil {
		err = conn.Explain(err)
		if result.Lines > 0 {
			err = fmt.Errorf("%w\n%s lines were processed. Run the same command again to import the remaining lines", err, display.FormatThousands(result.Lines))
		}
		return err
	}
	if err := f.print(s.Out, kind.name, result); err != nil {
		return err
	}
	f.printParsingNotes(s, notes)
	if result.Rejected > 0 {
		return command.ExitError{Code: command.ExitRejected}
	}
	return nil
}

func (f importFlags) rejectsPath() string {
	switch {
	case f.Rejects != "":
		return f.Rejects
	case f.File == "-":
		return "stdin" + csvimport.RejectsSuffix
	}
	return f.File + csvimport.RejectsSuffix
}

// print writes the summary of the import. kind is "assignments" or "events".
func (f importFlags) print(w io.Writer, kind string, r csvimport.Result) error {
	if f.JSON {
		out := struct {
			csvimport.Result

			RejectsFile string `json:"rejects_file,omitempty"`
		}{Result: r}
		if r.Rejected > 0 {
			out.RejectsFile = f.rejectsPath()
		}
		return json.NewEncoder(w).Encode(out)
	}
	_, err := fmt.Fprintf(w, "%s lines: %s %s stored, %s already existed\n",
		display.FormatThousands(r.Lines), display.FormatThousands(r.Inserted), kind, display.FormatThousands(r.Present))
	if err == nil && r.Rejected > 0 {
		_, err = fmt.Fprintf(w, "%s lines were rejected: see %s for the lines and the reasons\n", display.FormatThousands(r.Rejected), f.rejectsPath())
	}
	return err
}

// batchSender limits how long the client tries to store each batch.
type batchSender struct {
	c       *client.Client
	timeout time.Duration
}

// describeRun identifies the experiment's current run, which receives the imported assignments. It returns "" if the
// run is unknown, in which case the import itself reports the cause.
func (s batchSender) describeRun(ctx context.Context, key string) string {
	ctx, cancel := context.WithTimeout(ctx, min(s.timeout, 5*time.Second))
	defer cancel()
	e, err := s.c.Experiment(ctx, key)
	if err != nil || e.Run == nil {
		return ""
	}
	return e.Run.StartedAt.UTC().Format(time.RFC3339Nano)
}

// ImportAssignments implements csvimport.AssignmentSender.
func (s batchSender) ImportAssignments(ctx context.Context, batch client.AssignmentImport) (client.ImportResult, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.c.ImportAssignments(ctx, batch)
}

// ImportEvents implements csvimport.EventSender.
func (s batchSender) ImportEvents(ctx context.Context, batch client.EventImport) (client.ImportResult, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.c.ImportEvents(ctx, batch)
}

// LoadAssignments implements the optional bulk-load method that csvimport prefers to ImportAssignments.
func (s batchSender) LoadAssignments(ctx context.Context, part client.ImportPart, batch client.AssignmentImport) (client.ImportResult, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.c.LoadAssignments(ctx, part, batch)
}

// LoadEvents implements the optional bulk-load method that csvimport prefers to ImportEvents.
func (s batchSender) LoadEvents(ctx context.Context, part client.ImportPart, batch client.EventImport) (client.ImportResult, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.c.LoadEvents(ctx, part, batch)
}
