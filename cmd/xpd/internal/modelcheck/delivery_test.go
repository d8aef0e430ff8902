package modelcheck

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	unitType         = "user"
	maxRequestEvents = 1000
)

// deliver sends the messages of one round. The messages of a story are adjacent, and in the order of their sending.
func (f *fixture) deliver(messages map[channel][]message) {
	f.post(messages[viaHTTP])
	slices.SortFunc(messages[viaQueue], func(a, b message) int { return bytes.Compare(a.id[:], b.id[:]) }) // The IDs are random.
	f.post(messages[viaQueue])
	f.recordUnsigned(messages[viaBrowser])
	f.shop.write(messages)
	f.importCSV(messages[viaCSV], fileColumns())
	f.importCSV(messages[viaExport], fileColumns())
	f.importJSON(messages[viaJSON])
	versions := fileColumns()
	versions.ChangedAtColumn = "sent"
	f.importCSV(messages[viaVersionsFile], versions)
}

// post keeps the adjacent messages of an order in one request.
func (f *fixture) post(messages []message) {
	for len(messages) > 0 {
		n := min(len(messages), maxRequestEvents)
		for n < len(messages) && messages[n].orderID != "" && messages[n-1].orderID != "" {
			n--
		}
		events := make([]client.Event, n)
		for i, m := range messages[:n] {
			events[i] = f.encode(m)
		}
		_, err := f.client.Record(f.t.Context(), events)
		testkit.NoError(f.t, err)
		messages = messages[n:]
	}
}

func (f *fixture) encode(m message) client.Event {
	e := client.Event{
		ID: m.id.String(), Unit: client.Unit{Type: unitType, ID: m.User}, Type: m.Type, OccurredAt: m.At, Value: m.Value,
		OrderID: m.orderID, Properties: convert[map[string]experiment.Value](f.t, m.Properties),
	}
	if m.Type == shopmodel.Purchase {
		e.ItemsTotal, e.Discounts, e.Currency = &m.Total, &m.Discounts, m.Currency
	}
	if m.via == viaQueue {
		if e.CreatedAt = m.sentAt; m.At.Equal(m.sentAt) {
			e.OccurredAt = time.Time{} // The default is the stamp.
		}
	}
	return e
}

// recordUnsigned calls the store, because the test's node has no tokens from which it could derive the sender.
func (f *fixture) recordUnsigned(messages []message) {
	for chunk := range slices.Chunk(messages, maxRequestEvents) {
		events := make([]experiment.Event, len(chunk))
		for i, m := range chunk {
			events[i] = experiment.Event{
				ID: experiment.EventID(m.id), Unit: experiment.Unit{Type: unitType, ID: m.User}, Type: m.Type, OccurredAt: m.At, Value: m.Value,
				Properties: f.encode(m).Properties, Sender: experiment.SenderUnsignedPage,
			}
		}
		_, err := f.node.Store.Record(f.t.Context(), events)
		testkit.NoError(f.t, err)
	}
}

var fileHeader = append([]string{"id", "user", "type", "time", "sent", "value", "order", "total", "discounts", "currency"}, allProperties...)

func fileColumns() csvimport.Events {
	return csvimport.Events{
		UnitType: unitType, UnitColumn: "user", TypeColumn: "type", OccurredAtColumn: "time", ValueColumn: "value", OrderColumn: "order",
		ItemsTotalColumn: "total", DiscountsColumn: "discounts", CurrencyColumn: "currency", PropertyColumns: allProperties,
		Reading: csvimport.Reading{DecimalMark: "point", WholeAmounts: "minor"},
	}
}

// fileRow returns a message's values by column. Absent values are nil.
func fileRow(m message) map[string]any {
	row := map[string]any{}
	for _, name := range fileHeader {
		row[name] = m.Properties[name]
	}
	row["id"], row["user"], row["type"] = "row-"+m.id.String(), m.User, m.Type
	row["time"], row["sent"] = m.At.Format(time.RFC3339Nano), m.sentAt.Format(time.RFC3339Nano)
	if m.Value != nil {
		row["value"] = *m.Value
	}
	if m.Type == shopmodel.Purchase || m.Type == refundType {
		row["total"], row["discounts"], row["currency"] = m.Total, m.Discounts, m.Currency
	}
	if m.orderID != "" {
		row["order"] = m.orderID
	}
	return row
}

func (f *fixture) importCSV(messages []message, columns csvimport.Events) {
	if len(messages) > 0 {
		f.importFile(".csv", f.encodeCSV(messages), columns)
	}
}

// encodeCSV returns nil if there are no messages.
func (f *fixture) encodeCSV(messages []message) []byte {
	if len(messages) == 0 {
		return nil
	}
	records := [][]string{fileHeader}
	for _, m := range messages {
		row, cells := fileRow(m), make([]string, len(fileHeader))
		for i, name := range fileHeader {
			if row[name] != nil {
				cells[i] = fmt.Sprint(row[name])
			}
		}
		records = append(records, cells)
	}
	var text bytes.Buffer
	testkit.NoError(f.t, csv.NewWriter(&text).WriteAll(records))
	return text.Bytes()
}

func (f *fixture) importJSON(messages []message) {
	var text bytes.Buffer
	for _, m := range messages {
		testkit.NoError(f.t, json.NewEncoder(&text).Encode(fileRow(m)))
	}
	columns := fileColumns()
	if columns.IDColumn = "id"; len(messages) > 0 {
		f.importFile(".jsonl", text.Bytes(), columns)
	}
}

func (f *fixture) importFile(extension string, content []byte, columns csvimport.Events) {
	f.files++
	name := filepath.Join(f.dir, strconv.Itoa(f.files)+extension)
	testkit.NoError(f.t, os.WriteFile(name, content, 0o600))
	result, err := csvimport.ImportEvents(f.t.Context(), f.client, csvimport.Options{File: name, Rejects: name + csvimport.RejectsSuffix}, columns)
	if testkit.NoError(f.t, err); result.Rejected > 0 {
		rejects, _ := os.ReadFile(name + csvimport.RejectsSuffix)
		f.t.Fatalf("the import rejected rows:\n%s", rejects)
	}
}
