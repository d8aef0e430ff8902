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

// declared is the surveyor of columns whose types the feed names: it has nothing to find out.
type declared struct{}

func (declared) begin(*Shape) error { return nil }
func (declared) look([]string) bool { return true }
func (declared) settle() error      { return nil }
func (declared) remarks() []string  { return nil }

// typed returns a cell as PostgreSQL reads a value of that type, or "" if it has none.
func (r *reading) typed(cell, kind string) (string, error) {
	cell = tabular.Trim(cell)
	switch {
	case !utf8.ValidString(cell) || strings.ContainsRune(cell, 0):
		return "", errors.New("has bytes that are no text")
	case kind == "text":
		return cell, nil
	case cells.IsAbsent(cell):
		return "", nil
	case kind == "integer", kind == "number":
		return r.typedNumber(cell, kind == "integer")
	case kind == "bool":
		if yes, ok := cells.Bool(cell); ok || cell == "1" || cell == "0" {
			return strconv.FormatBool(yes || cell == "1"), nil
		}
		return "", fmt.Errorf("%.40q is neither true nor false", cell)
	case kind == "json":
		return typedJSON(cell)
	}
	clock, layout := r.clock, time.RFC3339Nano
	if kind == "date" {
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

func (r *reading) typedNumber(cell string, whole bool) (string, error) {
	d, err := r.decimal(cell)
	if err != nil {
		return "", err
	}
	if len(d.Digits) > 400 {
		return "", errors.New("has too many digits")
	}
	if !whole {
		return d.String(), nil
	}
	digits, fraction, _ := strings.Cut(d.String(), ".")
	if _, err := strconv.ParseInt(digits, 10, 64); err != nil || strings.Trim(fraction, "0") != "" {
		return "", fmt.Errorf("%.40q is no whole number of 64 bits", cell)
	}
	return digits, nil
}

// typedJSON writes it anew, as PostgreSQL takes no half characters.
func typedJSON(cell string) (string, error) {
	d := json.NewDecoder(strings.NewReader(cell))
	d.UseNumber()
	var value any
	if !json.Valid([]byte(cell)) || d.Decode(&value) != nil {
		return "", fmt.Errorf("%.40q is no JSON", cell)
	}
	text, err := json.Marshal(value)
	if bytes.Contains(text, []byte(`\u0000`)) {
		err = errors.New("has the character NUL")
	}
	return string(text), err
}

type attributes struct {
	*feed.Attributes
	declared

	reading *reading
	exact   bool
}

func (a *attributes) columns() []string { return append(a.Values.Names(), a.Unit) }

func (a *attributes) add(to *Part, l Line, fields []string, _ time.Time) (err error) {
	id := fields[len(fields)-1]
	if !a.exact {
		if id, err = cells.ID(id); err != nil {
			return fmt.Errorf("%s: %w", a.Unit, err)
		}
	}
	row := experiment.UnitAttributes{Values: make(map[string]experiment.Value, len(a.Values)), AsOf: l.Shape.Met}
	if row.Unit, err = experiment.AdmitUnit(a.UnitType, id); err != nil {
		return err
	}
	for i, column := range a.Values {
		if row.Values[column.Name], err = a.value(fields[i], column.Value); err != nil {
			return fmt.Errorf("%s: %w", column.Name, err)
		}
	}
	to.Attributes, to.From = append(to.Attributes, row), append(to.From, l)
	return nil
}

func (a *attributes) value(cell, kind string) (v experiment.Value, err error) {
	const most = 1024 // as of one that comes with a request
	switch text, err := a.reading.typed(cell, kind); {
	case err != nil, text == "":
		return v, err
	case len(text) > most:
		return v, fmt.Errorf("is longer than %d bytes", most)
	case kind == "text":
		return experiment.StringValue(text), nil
	case kind == "bool":
		return experiment.BoolValue(text == "true"), nil
	default:
		if strings.Contains(text, ".") { // 5.0 and 5 are one segment
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return experiment.IntValue(n), nil
		}
		n, err := strconv.ParseFloat(text, 64)
		return experiment.FloatValue(n), err
	}
}

type table struct {
	*feed.Table
	declared

	reading *reading
	exact   bool
}

func (t *table) columns() []string { return t.Columns.Names() }

func (t *table) add(to *Part, l Line, fields []string, _ time.Time) error {
	const maxKey = 1000 // well below what an index takes
	row, keyBytes := make([]*string, len(fields)), 0
	for i, column := range t.Columns {
		text, err := t.reading.typed(fields[i], column.Value)
		if err != nil {
			return fmt.Errorf("%s: %w", column.Name, err)
		}
		if slices.Contains(t.Key, column.Name) {
			if keyBytes += len(text); text == "" || keyBytes > maxKey {
				return fmt.Errorf("%s is empty, or too long for a key", column.Name)
			}
			if _, err := cells.ID(text); err != nil && column.Value == "text" && !t.exact {
				return fmt.Errorf("%s: %w", column.Name, err)
			}
		}
		if text != "" {
			row[i] = &text
		}
	}
	to.Table, to.From = append(to.Table, row), append(to.From, l)
	return nil
}
