package pgsource

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/internal/extsort"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
)

// These limits bound the memory.
const (
	maxRowBytes   = 256 << 10
	maxBatchBytes = 2 << 20
	maxPageBytes  = 2 << 30

	// The sort holds one row in memory for every 8 MiB of a page, so a page with a wide row has a lower limit.
	wideRowBytes     = 64 << 10
	maxWidePageBytes = 512 << 20
)

const moneyOID = 790

// Key identifies one version of a row. Keys are stored, and their bytes sort like their cursor values. A key consists of the
// cursor value with its sign bit inverted, and a hash of all columns. The repetitions of an identical row get the following keys.
type Key [24]byte

// Cursor returns the cursor value of the row.
func (k Key) Cursor() int64 { return decodeValue(k[:]) ^ Lowest }

func newKey(cursor int64, hash []byte) (k Key) {
	copy(k[copy(k[:], encodeValue(cursor^Lowest)):], hash)
	return k
}

// next returns the key that follows k.
func (k Key) next() Key {
	for i := len(k) - 1; i >= 0; i-- {
		if k[i]++; k[i] != 0 {
			break
		}
	}
	return k
}

// StartOf returns the lowest key with a cursor value.
func StartOf(cursor int64) Key { return newKey(cursor, nil) }

// endOf returns the highest key with a cursor value.
func endOf(cursor int64) Key { return newKey(cursor, bytes.Repeat([]byte{0xff}, len(Key{}))) }

// Row is a row of the query.
type Row struct {
	Key  Key
	Text string // the values, as a JSON array
}

// Batch holds all rows whose keys are above After, and not above Through.
type Batch struct {
	Rows           []Row
	After, Through Key
}

// selectRow returns the SQL expression for Row.Text. PostgreSQL's JSON has exact numbers and ISO 8601 times. Only money would be
// formatted for a locale.
func (r *Reader) selectRow() string {
	values := make([]string, len(r.Columns))
	for i, oid := range r.types {
		column := r.quoteColumn(i)
		if oid == moneyOID {
			column += "::numeric"
		}
		values[i] = "to_json(" + column + ")"
	}
	return fmt.Sprintf("left(array_to_json(ARRAY[%s])::text, %d)", strings.Join(values, ", "), maxRowBytes+1)
}

// Decode returns the cells of a row and their types. NULL is an empty cell. An error is the reason to
// reject the row.
func (r *Reader) Decode(row Row) (cells []string, types tabular.CellTypes, err error) {
	if len(row.Text) > maxRowBytes {
		return nil, nil, fmt.Errorf("the row is larger than %s: select fewer or shorter columns", words.Size(maxRowBytes))
	}
	values := make([]json.RawMessage, 0, len(r.types))
	if err := json.Unmarshal([]byte(row.Text), &values); err != nil || len(values) != len(r.types) {
		return nil, nil, fmt.Errorf("the row cannot be read as %d JSON values: cast deeply nested JSON to text", len(r.types))
	}
	cells, types = make([]string, len(values)), make(tabular.CellTypes, len(values))
	for i, value := range values {
		isJSON := r.types[i] == pgtype.JSONOID || r.types[i] == pgtype.JSONBOID
		switch {
		case value[0] == 'n':
		case value[0] == '"' && isJSON:
			cells[i], types[i] = string(value), tabular.TypeJSON
		case value[0] == '"':
			types[i] = tabular.TypeText
			_ = json.Unmarshal(value, &cells[i]) // The value is a valid JSON string.
		default:
			cells[i] = string(value)
			types[i] = tabular.TypeOfJSON(cells[i])
		}
	}
	return cells, types, nil
}

// page holds the rows of one transaction.
type page struct {
	last   int64          // the highest cursor value that the page covers
	rows   extsort.Sorter // the key and the text of each row
	bytes  int64
	limit  int64  // for bytes
	record []byte // a buffer
}

func (p *page) addRow(cursor int64, text []byte) error {
	hash := sha256.Sum256(text)
	key := newKey(cursor, hash[:])
	p.record = append(append(p.record[:0], key[:]...), text[:min(len(text), maxRowBytes+1)]...)
	if len(text) > wideRowBytes {
		p.limit = maxWidePageBytes
	}
	if p.bytes += int64(len(p.record)); p.bytes > p.limit {
		return fmt.Errorf("one page of rows exceeds %s: select fewer or shorter columns, or use a cursor column that has fewer equal values", words.Size(p.limit))
	}
	return p.rows.Add(p.record)
}

// forEachBatch divides the page into batches of up to size rows. after is the start of the first batch's key range.
func (p *page) forEachBatch(after Key, size int, do func(Batch) error) error {
	batch, batchBytes := Batch{After: after}, 0
	var previous Key // before any change by next
	in, err := p.rows.Read()
	for ; err == nil && in.Record() != nil; err = in.Advance() {
		record := in.Record()
		row := Row{Key(record), string(record[len(Key{}):])}
		if row.Key == previous {
			row.Key = batch.Through.next()
		}
		previous = Key(record)
		if len(batch.Rows) >= size || batchBytes > maxBatchBytes {
			if err := do(batch); err != nil {
				return err
			}
			batch, batchBytes = Batch{After: batch.Through}, 0
		}
		const cellOverhead = 16
		batch.Rows, batch.Through = append(batch.Rows, row), row.Key
		batchBytes += len(row.Text) + cellOverhead*strings.Count(row.Text, ",")
	}
	if err != nil {
		return err
	}
	batch.Through = endOf(p.last)
	return do(batch)
}
