package httpapi

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/sheet"
)

const (
	maxExports = 2 // concurrent exports per node; each keeps a CPU busy
	// pageTimeout limits the time to read one page from the database and send it to the client. The export as a whole
	// has no limit.
	pageTimeout = 2 * time.Minute
)

// Workbook collects an export in the xlsx format. It is an interface so that this package does not
// link the Excel library.
type Workbook interface {
	AddRow(columns, cells []string) error
	Write(w io.Writer) error
	Close() error
}

// exportedAssignment implements exportRow.
type exportedAssignment wire.ExportedAssignment

func (a exportedAssignment) columns() []string {
	return []string{"unit_type", "unit", "experiment", "run", "treatment", "version", "assigned_at", "exposed_at"}
}

func (a exportedAssignment) cells() []string {
	exposed := ""
	if a.ExposedAt != nil {
		exposed = a.ExposedAt.Format(time.RFC3339Nano)
	}
	return []string{
		a.UnitType, a.Unit, a.Experiment, strconv.Itoa(a.Run), a.Treatment, strconv.FormatInt(a.Version, 10),
		a.AssignedAt.Format(time.RFC3339Nano), exposed,
	}
}

// exportedEvent is one row of an export of events.
//
//openapi:name ExportedEvent
type exportedEvent struct {
	ID         string    `json:"id"`
	UnitType   string    `json:"unit_type"`
	Unit       string    `json:"unit"` // Empty if the unit was deleted.
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	ReceivedAt time.Time `json:"received_at"`
	Value      *float64  `json:"value,omitempty" jsonschema:"format=double"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id,omitempty"`

	Properties map[string]experiment.Value `json:"properties,omitempty"` // In CSV, one column holds the JSON object.

	// One of server, signed_page and unsigned_page. Absent if an older version of xpd stored the event. CSV omits this
	// field, because a new column would break existing table imports.
	Sender string `json:"sender,omitempty"`
	// The creation stamp, if the sender gave one. CSV omits this field too.
	CreatedAt time.Time `json:"created_at,omitzero"`
	// When a version of an order took effect. CSV omits this field too.
	ValidFrom time.Time `json:"valid_from,omitzero"`
}

func (e exportedEvent) columns() []string {
	return []string{
		"id", "unit_type", "unit", "type", "occurred_at", "received_at",
		"value", "items_total", "discounts", "currency", "order_id", "properties",
	}
}

func (e exportedEvent) cells() []string {
	value, properties := "", ""
	if e.Value != nil {
		value = strconv.FormatFloat(*e.Value, 'g', -1, 64)
	}
	if len(e.Properties) > 0 {
		text, _ := json.Marshal(e.Properties) // Stored properties always marshal.
		properties = string(text)
	}
	return []string{
		e.ID, e.UnitType, e.Unit, e.Type, e.OccurredAt.Format(time.RFC3339Nano), e.ReceivedAt.Format(time.RFC3339Nano),
		value, formatOptionalInt(e.ItemsTotal), formatOptionalInt(e.Discounts), e.Currency, e.OrderID, properties,
	}
}

func formatOptionalInt(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}

func (s *dataServer) exportAssignments(w http.ResponseWriter, r *http.Request) error {
	out, err := s.newFile(w, r, "assignments")
	if err != nil {
		return err
	}
	return s.runExport(r, out, func() error {
		return s.data.ExportAssignments(r.Context(), r.URL.Query().Get("experiment"), func(page []experiment.AssignmentRow) error {
			lines := make([]exportedAssignment, len(page))
			for i, a := range page {
				lines[i] = exportedAssignment{a.Unit.Type, a.Unit.ID, a.Experiment, a.Run, a.Treatment, a.Version, a.AssignedAt.UTC(), nil}
				if a.ExposedAt != nil {
					lines[i].ExposedAt = utcOrNil(*a.ExposedAt)
				}
			}
			return writePage(out, lines)
		})
	})
}

func (s *dataServer) exportEvents(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	f := experiment.EventFilter{Type: q.Get("type")}
	for name, at := range map[string]*time.Time{"from": &f.From, "to": &f.To} {
		if text := q.Get(name); text != "" {
			var err error
			if *at, err = experiment.ParseTime(name, text); err != nil {
				return err
			}
		}
	}
	out, err := s.newFile(w, r, "events")
	if err != nil {
		return err
	}
	return s.runExport(r, out, func() error {
		if err := s.announceMissingMonths(r.Context(), w.Header(), f); err != nil {
			return err
		}
		return s.data.ExportEvents(r.Context(), f, func(page []experiment.EventRow) error {
			lines := make([]exportedEvent, len(page))
			for i, e := range page {
				lines[i] = exportedEvent{
					e.ID.String(), e.Unit.Type, e.Unit.ID, e.Type, e.OccurredAt.UTC(), e.ReceivedAt.UTC(),
					e.Value, e.ItemsTotal, e.Discounts, e.Currency, e.Order, e.Properties, e.Sender.String(), e.CreatedAt.UTC(), e.ChangedAt.UTC(),
				}
			}
			return writePage(out, lines)
		})
	})
}

// announceMissingMonths sets a header if events of the export's time range were removed. The method MissingMonths is optional for Data.
func (s *dataServer) announceMissingMonths(ctx context.Context, h http.Header, f experiment.EventFilter) error {
	store, ok := s.data.(interface {
		MissingMonths(ctx context.Context, f experiment.EventFilter) ([]string, error)
	})
	if !ok {
		return nil
	}
	months, err := store.MissingMonths(ctx, f)
	if len(months) > 0 {
		h.Set("Xpd-Missing-Months", strings.Join(months, ", "))
	}
	return err
}

// runExport runs an export, unless maxExports are already running. If the export fails after rows have been sent, it
// aborts the connection, so that a partial file does not look complete.
func (s *dataServer) runExport(r *http.Request, out *exportFile, do func() error) error {
	select {
	case s.exports <- struct{}{}:
		defer func() { <-s.exports }()
	default:
		return experiment.ErrOverloaded
	}
	out.extendDeadline()
	err := out.write(do)
	if err != nil && out.started {
		s.logger.WarnContext(r.Context(), "export failed after the response had started; closing the connection", "what", out.name, "error", err)
		panic(http.ErrAbortHandler)
	}
	return err
}

// exportFile is the response to which an export is written.
type exportFile struct {
	w       http.ResponseWriter
	name    string
	format  string // ndjson, csv or xlsx
	started bool   // true once the response has started, so that an error can no longer be reported

	// These fields are for the xlsx format.
	newBook   func() (Workbook, error)
	book      Workbook
	hasHeader bool
}

// newFile prepares an export in the format that the request asks for. name is the file name without its extension.
func (s *dataServer) newFile(w http.ResponseWriter, r *http.Request, name string) (*exportFile, error) {
	format := cmp.Or(r.URL.Query().Get("format"), "ndjson")
	if exportMediaType(format) == "" {
		return nil, invalid("format", "must be ndjson, csv or xlsx, but is %.40q", format)
	}
	if format == "xlsx" && s.newWorkbook == nil {
		return nil, invalid("format", "must be ndjson or csv, because this server does not support xlsx")
	}
	return &exportFile{w: w, name: name, format: format, newBook: s.newWorkbook}, nil
}

func exportMediaType(format string) string {
	return map[string]string{
		"ndjson": "application/x-ndjson",
		"csv":    "text/csv; charset=utf-8; header=present",
		"xlsx":   "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
	}[format]
}

// write runs the function pages, which must pass all rows to writePage. For xlsx, write then sends the completed workbook.
func (f *exportFile) write(pages func() error) (err error) {
	if f.format != "xlsx" {
		return pages()
	}
	if f.book, err = f.newBook(); err != nil {
		return err
	}
	defer f.book.Close()
	if err := pages(); err != nil {
		return err
	}
	f.begin()
	return f.book.Write(f.w)
}

// extendDeadline gives the next page its own write deadline, because the server's timeouts cover whole responses.
func (f *exportFile) extendDeadline() {
	_ = http.NewResponseController(f.w).SetWriteDeadline(time.Now().Add(pageTimeout)) // An error means that the connection is closed.
}

// begin sets the response headers and marks the response as started.
func (f *exportFile) begin() {
	f.started = true
	f.w.Header().Set("Content-Type", exportMediaType(f.format))
	f.w.Header().Set("Content-Disposition", `attachment; filename="`+f.name+"."+f.format+`"`)
}

// exportRow is one row of an export.
type exportRow interface {
	columns() []string // the column names
	cells() []string
}

// writePage writes rows in the format of f. The first call also writes the HTTP headers and the header row.
func writePage[L exportRow](f *exportFile, rows []L) error {
	f.extendDeadline()
	if f.book != nil {
		return addToWorkbook(f, rows)
	}
	first := !f.started
	if first {
		f.begin()
	}
	if f.format == "ndjson" {
		enc := json.NewEncoder(f.w)
		for _, l := range rows {
			if err := enc.Encode(l); err != nil {
				return fmt.Errorf("write %s: %w", f.name, err)
			}
		}
		return nil
	}
	out := csv.NewWriter(f.w)
	if first {
		var l L
		_ = out.Write(l.columns()) // out.Error reports any failure.
	}
	for _, l := range rows {
		_ = out.Write(sheet.EscapeFormulas(l.cells())) // out.Error reports any failure.
	}
	out.Flush()
	return out.Error()
}

// addToWorkbook adds lines to the workbook of f. The first call adds the header, too.
func addToWorkbook[L exportRow](f *exportFile, lines []L) error {
	var zero L
	columns := zero.columns()
	if !f.hasHeader {
		f.hasHeader = true
		if err := f.book.AddRow(columns, columns); err != nil {
			return err
		}
	}
	for _, l := range lines {
		if err := f.book.AddRow(columns, l.cells()); err != nil {
			return err
		}
	}
	return nil
}
