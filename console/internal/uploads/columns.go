package uploads

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/tabular"
)

// uploadColumn is a field to which a file's column can be mapped. Name is the corresponding flag of xpd import.
type uploadColumn struct {
	Name, Label string
	commonNames string // common column names in key form, separated by spaces
}

// uploadColumns returns the fields of an import of assignments if assignments is true, and of events otherwise.
func uploadColumns(assignments bool) []uploadColumn {
	unit := uploadColumn{"unit-column", "User ID", "unit_id user_id customer_id distinct_id visitor_id user customer unit id"}
	times := "timestamp time date datetime created_at"
	if assignments {
		return []uploadColumn{
			unit,
			{"treatment-column", "Treatment", "treatment variant variation variation_id group arm version"},
			{"assigned-at-column", "Time", "assigned_at exposed_at " + times},
		}
	}
	return []uploadColumn{
		unit,
		{"type-column", "Event type", "event event_type event_name type action"},
		{"occurred-at-column", "Time", "occurred_at event_time event_date order_date ordered_at invoice_date purchase_date transaction_date " + times},
		{"items-total-column", "Purchase total", "items_total total amount revenue order_total"},
		{"discounts-column", "Discounts", "discounts discount"},
		{"currency-column", "Currency", "currency"},
		{"order-column", "Order ID", "order_id order order_number"},
		{"changed-at-column", "Order's time of change", ""},
		{"value-column", "Event value", "value"},
		{"event-id-column", "Event ID", "event_id"},
	}
}

// uploadSettings returns the form's other fields, with their labels.
func uploadSettings() []forms.Option {
	return []forms.Option{
		{Key: "experiment", Text: "Experiment"},
		{Key: "unit-type", Text: "Unit type"},
		{Key: "type", Text: "Event type of all lines"},
		{Key: "currency", Text: "Currency of all amounts"},
		{Key: "purchase-type", Text: "Purchase event name"},
		{Key: "refund-type", Text: "Refund event name"},
		{Key: "event", Text: "Event columns"},
		{Key: "time-zone", Text: "Time zone"},
		{Key: "date-order", Text: "Date order"},
		{Key: "decimal-mark", Text: "Decimal mark"},
		{Key: "whole-amounts", Text: "Unit of whole amounts"},
		{Key: "separator", Text: "Separator"},
		{Key: "encoding", Text: "Encoding"},
		{Key: "sheet", Text: "Sheet"},
		{Key: "column-names", Text: "Column names"},
		{Key: "fill-merged", Text: "Fill merged cells"},
		{Key: "null-values", Text: "Null values"},
	}
}

// guessColumns maps the columns that have common names, and stores the mapping in into. It ignores case and word
// separators, so that InvoiceDate matches invoice_date.
func guessColumns(header []string, assignments bool, into url.Values) {
	separators := strings.NewReplacer("_", "", "-", "")
	names := make([]string, len(header))
	for i, name := range header {
		names[i] = separators.Replace(forms.KeyFrom(name))
	}
	for _, c := range uploadColumns(assignments) {
		for usual := range strings.FieldsSeq(c.commonNames) {
			if i := slices.Index(names, separators.Replace(usual)); i >= 0 {
				into.Set(c.Name, header[i])
				break
			}
		}
	}
	for _, name := range header {
		if key := forms.KeyFrom(name); key == "device" || key == "country" {
			into.Add("property", name)
		}
	}
}

// rowsFromHeader returns a file's probable header row, followed by a sample of the rows below it. An import finds the header
// and the separator by searching for the mapped columns, but at this point no column is mapped yet.
func rowsFromHeader(path string, q url.Values) ([][]string, error) {
	o := tabular.Options{Separator: q.Get("separator"), Encoding: q.Get("encoding"), Sheet: q.Get("sheet")}
	if o.Sheet == tabular.AllSheets { // Without the mapped columns, the sheets that will be read are not known.
		o.Sheet = ""
	}
	if names := q.Get("column-names"); names != "" {
		o.ColumnNames = strings.Split(names, ",")
	}
	rows, workbook, err := firstRows(path, o)
	if err != nil || o.ColumnNames != nil {
		return rows, err
	}
	rowsBySeparator := [][][]string{rows}
	for _, o.Separator = range []string{"semicolon", "tab", "|"} {
		if q.Get("separator") != "" || workbook {
			break
		}
		if other, _, err := firstRows(path, o); err == nil {
			rowsBySeparator = append(rowsBySeparator, other)
		}
	}
	best, bestScore := rows, 0
	for _, rows := range rowsBySeparator {
		for line, row := range rows[:min(len(rows), maxTitleRows+1)] {
			if score := headerScore(nonemptyCells(row), line); score > bestScore {
				best, bestScore = rows[line:], score
			}
		}
	}
	return best, nil
}

func nonemptyCells(row []string) []string {
	return slices.DeleteFunc(slices.Clone(row), func(cell string) bool { return tabular.Trim(cell) == "" })
}

// fileSample is the top left corner of an uploaded file, which helps the user to map the columns.
type fileSample struct {
	Header []string
	Rows   [][]string
}

// newFileSample shortens rows, of which the first is the header. It omits the columns that have no name.
func newFileSample(rows [][]string) fileSample {
	const maxRows, maxColumns, maxRunes = 3, 40, 40
	shorten := func(cell string) string {
		if short := fmt.Sprintf("%.*s", maxRunes, cell); short != cell {
			return short + "…"
		}
		return cell
	}
	sample := fileSample{Rows: make([][]string, min(len(rows)-1, maxRows))}
	for column, name := range rows[0] {
		if tabular.Trim(name) == "" || len(sample.Header) == maxColumns {
			continue
		}
		sample.Header = append(sample.Header, shorten(name))
		for i := range sample.Rows {
			cell := ""
			if row := rows[i+1]; column < len(row) {
				cell = shorten(row[column])
			}
			sample.Rows[i] = append(sample.Rows[i], cell)
		}
	}
	return sample
}

// headerScore rates how likely a row is the header. Common column names count most, then an early position among the
// rows with several cells, and then the number of cells. The argument line is the row's zero-based position in the file.
func headerScore(row []string, line int) int {
	if len(row) < 2 {
		return 0
	}
	usual := url.Values{}
	guessColumns(row, false, usual)
	guessColumns(row, true, usual)
	// Each criterion has ten bits, so that a later criterion only breaks ties.
	return max(0, len(usual)-1)<<20 + (maxTitleRows+1-line)<<10 + min(len(row), 1<<10-1)
}

// maxTitleRows is the number of rows that may precede the header.
const maxTitleRows = 10

// maxSampleRows is the number of rows from which the mapping is guessed and checked.
const maxSampleRows = 200

// firstRows returns a file's first rows, and reports whether the file is an Excel workbook. It returns at least one row.
func firstRows(path string, o tabular.Options) (rows [][]string, workbook bool, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	t, err := tabular.Open(file, o)
	if err != nil {
		return nil, false, err
	}
	for row := (tabular.Row{Fields: t.Header}); err == nil && len(rows) <= maxSampleRows; row, err = t.Next() {
		rows = append(rows, slices.Clone(row.Fields))
	}
	return rows, t.Workbook, t.Close() // the import reports errors in later rows
}

// readingOf returns the form's settings for interpreting times and amounts in the file.
func readingOf(q url.Values) csvimport.Reading {
	return csvimport.Reading{TimeZone: q.Get("time-zone"), DateOrder: q.Get("date-order"), DecimalMark: q.Get("decimal-mark"), WholeAmounts: q.Get("whole-amounts")}
}

func assignmentsOf(q url.Values) csvimport.Assignments {
	return csvimport.Assignments{
		Experiment: q.Get("experiment"), UnitType: q.Get("unit-type"), UnitColumn: q.Get("unit-column"), TreatmentColumn: q.Get("treatment-column"),
		AssignedAtColumn: q.Get("assigned-at-column"), Reading: readingOf(q),
	}
}

// eventsOf returns the settings of an event import from the form's input q. It records invalid settings in errs.
func eventsOf(q url.Values, errs forms.Problems) csvimport.Events {
	e := csvimport.Events{
		UnitType: q.Get("unit-type"), UnitColumn: q.Get("unit-column"), IDColumn: q.Get("event-id-column"), OccurredAtColumn: q.Get("occurred-at-column"),
		PropertyColumns: q["property"], Type: q.Get("type"), TypeColumn: q.Get("type-column"), ValueColumn: q.Get("value-column"),
		PurchaseTypes: strings.Split(q.Get("purchase-type"), ","), RefundTypes: strings.Split(q.Get("refund-type"), ","),
		ItemsTotalColumn: q.Get("items-total-column"), DiscountsColumn: q.Get("discounts-column"), CurrencyColumn: q.Get("currency-column"),
		Currency: strings.ToUpper(q.Get("currency")), OrderColumn: q.Get("order-column"), ChangedAtColumn: q.Get("changed-at-column"),
		Reading: readingOf(q),
	}
	for line := range strings.Lines(q.Get("event")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		column, err := csvimport.ParseEventColumn(line)
		if err != nil {
			errs["event"] = display.Sentence(err.Error())
		}
		e.Columns = append(e.Columns, column)
	}
	switch {
	case e.Type != "" && e.TypeColumn != "":
		errs["type"] = "Leave this field empty, because a column provides the event type."
	case e.Currency != "" && e.CurrencyColumn != "":
		errs["currency"] = "Leave this field empty, because a column provides the currency."
	case e.ItemsTotalColumn != "" && e.Currency+e.CurrencyColumn == "":
		errs["currency"] = "Enter a currency, such as EUR, or select the currency column."
	case e.ChangedAtColumn != "" && (e.OrderColumn == "" || e.OccurredAtColumn == "" || e.ItemsTotalColumn == ""):
		errs["changed-at-column"] = "Also select the columns with the order ID, the time and the purchase total."
	case len(e.Columns) == 0 && e.ItemsTotalColumn+e.Type+e.TypeColumn == "":
		errs["type-column"] = "Select the column with the event type or the purchase total, or enter one event type for all lines."
	}
	return e
}
