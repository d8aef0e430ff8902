package httpapi

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/sheet"
)

const (
	maxExports = 2 // at once, of one node: each keeps a processor busy
	// pageTimeout is for a page to be read from the database and taken by the client. The
	// whole has no bound.
	pageTimeout = 2 * time.Minute
)

// exportedAssignment has the names that xpd import reads.
type exportedAssignment struct {
	UnitType   string     `json:"unit_type"`
	Unit       string     `json:"unit"`
	Experiment string     `json:"experiment"`
	Run        int        `json:"run"`
	Treatment  string     `json:"treatment"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at,omitempty"`
}

func (a exportedAssignment) names() []string {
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

type exportedEvent struct {
	ID         string    `json:"id"`
	UnitType   string    `json:"unit_type"`
	Unit       string    `json:"unit"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	ReceivedAt time.Time `json:"received_at"`
	Value      *float64  `json:"value,omitempty"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id,omitempty"`

	Properties map[string]experiment.Value `json:"properties,omitempty"`

	// Not in CSV, where one more column would break those who load it into a table.
	Sender string `json:"sender,omitempty"`
}

func (e exportedEvent) names() []string {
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
		text, _ := json.Marshal(e.Properties) // what is stored has a form
		properties = string(text)
	}
	return []string{
		e.ID, e.UnitType, e.Unit, e.Type, e.OccurredAt.Format(time.RFC3339Nano), e.ReceivedAt.Format(time.RFC3339Nano),
		value, wholeText(e.ItemsTotal), wholeText(e.Discounts), e.Currency, e.OrderID, properties,
	}
}

func wholeText(n *int64) string {
	if n == nil {
		return ""
	}
	return strconv.FormatInt(*n, 10)
}

func (s *dataServer) exportAssignments(w http.ResponseWriter, r *http.Request) error {
	out, err := newFile(w, r, "assignments")
	if err != nil {
		return err
	}
	return s.run(r, out, func() error {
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
	out, err := newFile(w, r, "events")
	if err != nil {
		return err
	}
	return s.run(r, out, func() error {
		return s.data.ExportEvents(r.Context(), f, func(page []experiment.EventRow) error {
			lines := make([]exportedEvent, len(page))
			for i, e := range page {
				lines[i] = exportedEvent{
					e.ID.String(), e.Unit.Type, e.Unit.ID, e.Type, e.OccurredAt.UTC(), e.ReceivedAt.UTC(),
					e.Value, e.ItemsTotal, e.Discounts, e.Currency, e.Order, e.Properties, e.Sender.String(),
				}
			}
			return writePage(out, lines)
		})
	})
}

// run does the export when there is room for another one. Once lines have gone out, the
// connection is broken off where something fails: half a file must not look like a whole one.
func (s *dataServer) run(r *http.Request, out *file, do func() error) error {
	select {
	case s.exports <- struct{}{}:
		defer func() { <-s.exports }()
	default:
		return experiment.ErrOverloaded
	}
	out.extend()
	err := out.write(do)
	if err != nil && out.begun {
		s.logger.WarnContext(r.Context(), "export broken off", "what", out.name, "error", err)
		panic(http.ErrAbortHandler)
	}
	return err
}

// file is the answer that an export is written to.
type file struct {
	w      http.ResponseWriter
	name   string
	format string
	book   *workbook // of xlsx
	begun  bool
}

func newFile(w http.ResponseWriter, r *http.Request, name string) (*file, error) {
	format := cmp.Or(r.URL.Query().Get("format"), "ndjson")
	if exportMediaType(format) == "" {
		return nil, invalid("format", "must be ndjson, csv or xlsx")
	}
	return &file{w: w, name: name, format: format}, nil
}

func exportMediaType(format string) string {
	return map[string]string{
		"ndjson": "application/x-ndjson",
		"csv":    "text/csv; charset=utf-8; header=present",
		"xlsx":   "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
	}[format]
}

// write calls pages, which calls writePage. A workbook is sent when it is complete.
func (f *file) write(pages func() error) (err error) {
	if f.format != "xlsx" {
		return pages()
	}
	if f.book, err = newWorkbook(); err != nil {
		return err
	}
	defer f.book.file.Close()
	if err := pages(); err != nil {
		return err
	}
	f.begin()
	return f.book.write(f.w)
}

// extend gives the next page its time: the server's own bounds are for whole answers.
func (f *file) extend() {
	_ = http.NewResponseController(f.w).SetWriteDeadline(time.Now().Add(pageTimeout)) // of a connection that is closed, nobody reads
}

func (f *file) begin() {
	f.begun = true
	f.w.Header().Set("Content-Type", exportMediaType(f.format))
	f.w.Header().Set("Content-Disposition", `attachment; filename="`+f.name+"."+f.format+`"`)
}

// line is one of an export.
type line interface {
	names() []string // of the columns
	cells() []string
}

// writePage writes lines in the format of f, and before the first of them what comes first.
func writePage[L line](f *file, lines []L) error {
	f.extend()
	if f.book != nil {
		return addPage(f.book, lines)
	}
	first := !f.begun
	if first {
		f.begin()
	}
	if f.format == "ndjson" {
		enc := json.NewEncoder(f.w)
		for _, l := range lines {
			if err := enc.Encode(l); err != nil {
				return fmt.Errorf("write %s: %w", f.name, err)
			}
		}
		return nil
	}
	out := csv.NewWriter(f.w)
	if first {
		var l L
		_ = out.Write(l.names()) // Error tells
	}
	for _, l := range lines {
		_ = out.Write(sheet.EscapeFormulas(l.cells())) // likewise
	}
	out.Flush()
	return out.Error()
}
