package convert

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// noDetection is the formatDetector of destinations whose column types the feed declares.
type noDetection struct{}

func (noDetection) begin(*Shape) error    { return nil }
func (noDetection) observe([]string) bool { return true }
func (noDetection) finalize() error       { return nil }
func (noDetection) remarks() []string     { return nil }

// normalize converts a cell to PostgreSQL's input syntax. kind is text, integer, number, bool, json, date or time.
// isUnix is true if the cell's column holds Unix times. normalize returns "" for an absent value.
func (cp *cellParser) normalize(cell, kind string, isUnix bool) (string, error) {
	cell = tabular.Trim(cell)
	switch {
	case !utf8.ValidString(cell) || strings.ContainsRune(cell, 0):
		return "", errors.New("the value contains invalid UTF-8 or a NUL character")
	case cell == tabular.Uncalculated:
		return "", cells.ErrUncalculated
	case kind == "text":
		return cell, nil
	case cells.IsAbsent(cell):
		return "", nil
	case kind == "integer", kind == "number":
		return cp.normalizeNumber(cell, kind == "integer")
	case kind == "bool":
		if yes, ok := cells.Bool(cell); ok || cell == "1" || cell == "0" {
			return strconv.FormatBool(yes || cell == "1"), nil
		}
		return "", fmt.Errorf("%.40q is neither true nor false", cell)
	case kind == "json":
		return normalizeJSON(cell)
	}
	clock, layout := cp.clock, time.RFC3339Nano
	if clock.Unix = isUnix; kind == "date" {
		if layout = time.DateOnly; clock.Zone == nil {
			clock.Zone = time.UTC
		}
	}
	t, err := clock.Parse(cell)
	if err == nil && (t.Year() < 1 || t.Year() > 9999) {
		err = cells.ErrNotTime
	}
	return t.Format(layout), err
}

// roundedDigits is the length from which spreadsheets save an integer rounded, as in 1.23457E+11.
const roundedDigits = 12

// normalizeNumber converts a cell to a plain decimal number. If wantInteger is true, the number must fit a bigint.
func (cp *cellParser) normalizeNumber(cell string, wantInteger bool) (string, error) {
	d, err := cp.parseDecimal(cell)
	if err != nil {
		return "", err
	}
	const maxDigits = 400 // more than any double has before its decimal point
	if len(d.Digits) > maxDigits {
		return "", fmt.Errorf("the number has more than %d digits", maxDigits)
	}
	if !wantInteger {
		return d.String(), nil
	}
	digits, fraction, _ := strings.Cut(d.String(), ".")
	if _, err := strconv.ParseInt(digits, 10, 64); err != nil || strings.Trim(fraction, "0") != "" {
		return "", fmt.Errorf("%.40q is not a 64-bit integer", cell)
	}
	if len(digits) >= roundedDigits && strings.ContainsAny(cell, ".,") && strings.Contains(strings.ToUpper(cell), "E+") {
		return "", fmt.Errorf("%.40q is a rounded number that may have lost digits: export the column as text, or give it the type number", cell)
	}
	return digits, nil
}

// normalizeJSON re-encodes a JSON cell, because PostgreSQL rejects unpaired surrogates.
func normalizeJSON(cell string) (string, error) {
	value, err := decodeJSON(cell)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(value)
	if bytes.Contains(text, []byte(`\u0000`)) {
		err = errors.New("the JSON value contains a NUL character")
	}
	return string(text), err
}

type attributeTarget struct {
	*feed.Attributes
	noDetection

	cellParser *cellParser
	exactIDs   bool // read.exact_ids: accept IDs that look as if a spreadsheet has altered them
}

func (a *attributeTarget) columns() []string { return append(a.Values.Names(), a.Unit) }

func (a *attributeTarget) add(part *Part, l Line, fields []string, _ time.Time) (err error) {
	id := fields[len(fields)-1]
	if !a.exactIDs {
		if id, err = cells.ID(id); err != nil {
			return fmt.Errorf("%s: %w", a.Unit, err)
		}
	}
	// Met is zero unless the line is a rejected line that is being retried. Met is then the time at which its file began to load.
	row := experiment.UnitAttributes{Values: make(map[string]experiment.Value, len(a.Values)), AsOf: l.Shape.Met}
	if row.Unit, err = experiment.AdmitUnit(a.UnitType, id); err != nil {
		return err
	}
	for i, column := range a.Values {
		if row.Values[column.Name], err = a.parseValue(fields[i], column.Value); err != nil {
			return fmt.Errorf("%s: %w", column.Name, err)
		}
	}
	part.Attributes, part.From = append(part.Attributes, row), append(part.From, l)
	return nil
}

// parseValue parses a cell as an attribute value. kind is text, bool or number. An empty cell gives the zero Value.
func (a *attributeTarget) parseValue(cell, kind string) (v experiment.Value, err error) {
	const maxValueBytes = 1024 // same limit as for an attribute in a request
	switch text, err := a.cellParser.normalize(cell, kind, false); {
	case err != nil, text == "":
		return v, err
	case len(text) > maxValueBytes:
		return v, fmt.Errorf("the value is longer than %d bytes", maxValueBytes)
	case kind == "text":
		return experiment.StringValue(text), nil
	case kind == "bool":
		return experiment.BoolValue(text == "true"), nil
	default:
		if strings.Contains(text, ".") { // 5.0 and 5 must be the same value.
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return experiment.IntValue(n), nil
		}
		n, err := strconv.ParseFloat(text, 64)
		return experiment.FloatValue(n), err
	}
}

type tableTarget struct {
	*feed.Table
	noDetection

	cellParser *cellParser
	exactIDs   bool // read.exact_ids: accept keys that look as if a spreadsheet has altered them

	unixEvidence  []int // for each column of times, the sum of cells.WeighUnix
	observedLines int
}

func (t *tableTarget) columns() []string { return t.Columns.Names() }

// observe finds the columns that hold Unix times.
func (t *tableTarget) observe(fields []string) (enough bool) {
	const maxLines = 1000
	hasTimes := false
	for i, column := range t.Columns {
		if column.Value == "time" || column.Value == "date" {
			hasTimes, t.unixEvidence[i] = true, t.unixEvidence[i]+cells.WeighUnix(tabular.Trim(fields[i]))
		}
	}
	t.observedLines++
	return !hasTimes || t.observedLines == maxLines
}

func (t *tableTarget) add(part *Part, l Line, fields []string, _ time.Time) error {
	const maxKey = 1000 // well below PostgreSQL's limit for an index entry
	row, keyBytes := make([]*string, len(fields)), 0
	for i, column := range t.Columns {
		text, err := t.cellParser.normalize(fields[i], column.Value, t.unixEvidence[i] > 0)
		if err != nil {
			return fmt.Errorf("%s: %w", column.Name, err)
		}
		if slices.Contains(t.Key, column.Name) {
			if keyBytes += len(text); text == "" || keyBytes > maxKey {
				return fmt.Errorf("the key column %s is empty, or the key is longer than %d bytes", column.Name, maxKey)
			}
			if _, err := cells.ID(text); err != nil && column.Value == "text" && !t.exactIDs {
				return fmt.Errorf("%s: %w", column.Name, err)
			}
		}
		if text != "" {
			row[i] = &text
		}
	}
	part.Table, part.From = append(part.Table, row), append(part.From, l)
	return nil
}
