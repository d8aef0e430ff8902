// Package tabletest generates random typed rows and writes them in every file format and layout
// that imports and feeds read. Only tests import it.
package tabletest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Row is a row with one value of each type. A nil pointer is NULL.
type Row struct {
	ID     int64 // often too long for a double
	Name   *string
	Grams  *int64 // written as the number kg, with three decimal places
	Mills  int64  // the price in thousandths; written as text in the file's locale, with three decimal places
	Active *bool
	At     time.Time
	City   string // written as customer.city, nested where the format allows
}

// Generate returns n rows that depend only on the seed.
func Generate(seed uint64, n int) []Row {
	r := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // The same seed must produce the same rows.
	pieces := []string{"a", "Zoë", "1.125", "007", ",", ";", `"`, "'", `\`, "<b>", "&", "{", "]", "x y", "x\ny", "x\ty", "€", "=1+1", "%41"}
	rows := make([]Row, n)
	for i := range rows {
		row := Row{
			ID: r.Int64()>>r.IntN(2)>>(40*r.IntN(2)) + 1, Mills: r.Int64N(200_000), City: "City " + pieces[r.IntN(len(pieces))],
			At: time.Date(2025, 1, 1, 0, 0, r.IntN(30_000_000), 0, time.UTC),
		}
		if r.IntN(5) > 0 {
			row.Name = new(pieces[r.IntN(len(pieces))] + pieces[r.IntN(len(pieces))])
		}
		if r.IntN(5) > 0 {
			row.Grams = new(r.Int64N(2_000_000) - 500_000)
		}
		if r.IntN(5) > 0 {
			row.Active = new(r.IntN(2) == 0)
		}
		if r.IntN(4) == 0 { // The text 1.000 or 1,000 has the digits of a number in the same row.
			row.Mills = 1000 * (1 + r.Int64N(999))
			row.Grams = new(row.Mills)
		}
		rows[i] = row
	}
	return rows
}

// FormatThousandths writes n thousandths with a decimal mark.
func FormatThousandths(n int64, decimalMark string) string {
	sign := ""
	if n < 0 {
		sign, n = "-", -n
	}
	return fmt.Sprintf("%s%d%s%03d", sign, n/1000, decimalMark, n%1000)
}

// formatKilos returns the number kg without trailing zeros, or "" for NULL.
func (r Row) formatKilos(decimalMark string) string {
	if r.Grams == nil {
		return ""
	}
	return strings.TrimSuffix(strings.TrimRight(FormatThousandths(*r.Grams, decimalMark), "0"), decimalMark)
}

func listColumns() []string {
	return []string{"id", "name", "kg", "price", "active", "at", "customer.city"}
}

// formatCells returns the row as text, in the order of listColumns.
func (r Row) formatCells(decimalMark string) []string {
	cells := []string{fmt.Sprint(r.ID), "", r.formatKilos(decimalMark), FormatThousandths(r.Mills, decimalMark), "", r.At.Format(time.RFC3339), r.City}
	if r.Name != nil {
		cells[1] = *r.Name
	}
	if r.Active != nil {
		cells[4] = fmt.Sprint(*r.Active)
	}
	return cells
}
