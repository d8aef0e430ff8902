package csvimport_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
)

func logEvents() csvimport.Events {
	return csvimport.Events{
		UnitType: "user", UnitColumn: "user", TypeColumn: "event", IDColumn: "id", ItemsTotalColumn: "amount", OrderColumn: "order", Currency: "EUR",
		RefundTypes: []string{"Refund"},
	}
}

func TestImportEvents_refundsAndIgnoredValues(t *testing.T) {
	t.Parallel()
	const uuid = "0b9c1d52-7a0e-4f6b-9a51-3f2d8c7e6a10"
	for lines, want := range map[string]string{
		"a,refund,1,19.99,7":                                     "a: purchase of -19.99 EUR",
		"a,refund,1,0.00,7":                                      "a refund needs a total other than 0",
		"a,refund,1,1.00,7\na,refund,2,-2.00,7":                  "refunds have both positive (1) and negative (1) totals",
		"a,Order\u00a0Paid,1,19.99,\nb,view,2,0,\nc,fee,3,1.00,": "ignored 2 values in column amount, because the event type is not a purchase or a refund (order_paid, fee)",
		"a,purchase,1,19.99,undefined":                           "ignored 1 value in column order, because a placeholder is not an order ID (undefined)",
		"a,view," + uuid + ",,\nb,view," + uuid + ",,":           "ignored 1 event with the ID of an earlier event but other values, first for the ID " + uuid,
	} {
		if got := previewImport(t, writeInput(t, "user,event,id,amount,order\n"+lines), logEvents()); !strings.Contains(got, want) {
			t.Errorf("preview:\n%s\nwant %s", got, want)
		}
	}
	e := logEvents()
	e.PurchaseTypes = []string{"paid", "refund"}
	if got := previewImport(t, writeInput(t, "user,event,id,amount,order\n"), e); !strings.Contains(got, "refund cannot be both a purchase and a refund") {
		t.Errorf("contradicting types: %s", got)
	}
}

func TestImportEvents_refundWithTheIDOfItsPurchase(t *testing.T) {
	t.Parallel()
	got, err := csvimport.ImportEvents(t.Context(), newMemoryService(), writeInput(t, "user,event,id,amount,order\na,purchase,7,19.99,7\na,refund,7,19.99,7\n"), logEvents())
	wantResult(t, got, err, csvimport.Result{Lines: 2, Inserted: 2})
}

func TestImportEvents_reportsIgnoredValuesAfterResuming(t *testing.T) {
	t.Parallel()
	o, m := writeInput(t, "user,event,id,amount,order\na,fee,1,1.00,\nb,view,2,,\nc,view,3,,\n"), newMemoryService()
	var remarks string
	o.BatchRows, o.Remark, m.failAt = 1, func(text string) { remarks += text }, 3
	if got, err := csvimport.ImportEvents(t.Context(), m, o, logEvents()); !errors.Is(err, errLost) || got.Lines == 0 {
		t.Fatalf("the first attempt gives %+v, %v", got, err)
	}
	m.failAt = 0
	if _, err := csvimport.ImportEvents(t.Context(), m, o, logEvents()); err != nil || !strings.Contains(remarks, "ignored 1 value in column amount") {
		t.Errorf("the remarks are %q: %v", remarks, err)
	}
}

func TestImportEvents_dateAndHour(t *testing.T) {
	t.Parallel()
	e := csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "view", OccurredAtColumn: "at"}
	for lines, want := range map[string]string{
		"a,2026120510\nb,2026120511":               "at: 2026120510 is ambiguous",
		"a,2026120510\nb,2026120530\nc,2026120560": "a: view at 2034-03-16T11:15:10Z",
	} {
		if got := previewImport(t, writeInput(t, "user,at\n"+lines), e); !strings.Contains(got, want) {
			t.Errorf("preview:\n%s\nwant %s", got, want)
		}
	}
}

// partRecorder notes the parts of a bulk import.
type partRecorder struct {
	csvimport.AssignmentSender

	mu     sync.Mutex
	isLast map[int]bool // by the number of the part
}

func (r *partRecorder) LoadAssignments(_ context.Context, part client.ImportPart, batch client.AssignmentImport) (client.ImportResult, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isLast[part.No] = part.Last; len(batch.Rows) == 0 {
		return client.ImportResult{}, errors.New("a part must have rows")
	}
	return client.ImportResult{Inserted: len(batch.Rows)}, nil
}

func TestImportAssignments_marksTheLastPart(t *testing.T) {
	t.Parallel()
	for rejected, want := range []string{"map[1:true]", "map[1:false 2:true]", "map[1:false 2:true]", "map[1:false 2:true]"} {
		o, r := writeInput(t, "userid,version\n1,a\n2,b\n"+strings.Repeat(",a\n", rejected)), &partRecorder{isLast: map[int]bool{}}
		o.BatchRows = 2
		got, err := csvimport.ImportAssignments(t.Context(), r, o, gateAssignments())
		wantResult(t, got, err, csvimport.Result{Lines: int64(2 + rejected), Rejected: int64(rejected), Inserted: 2})
		if got := fmt.Sprint(r.isLast); got != want {
			t.Errorf("with %d rejected lines at the end, the parts are %s, want %s", rejected, got, want)
		}
	}
}
