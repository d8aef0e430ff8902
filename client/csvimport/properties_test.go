package csvimport_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
)

func visitEvents() csvimport.Events {
	return csvimport.Events{UnitType: "user", UnitColumn: "user", Columns: []csvimport.EventColumn{{Type: "visit", Column: "visit"}}}
}

// Event properties can come from prefixed columns or from a JSON object, in CSV and in JSON files.
func TestImportEvents_properties(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, text, want string }{
		{
			"one column per property", "user,visit,properties.device,Property_Items,other\na,1,mobile,3,x\nb,1,,,y\n",
			"a: visit 1, now, Items 3, device \"mobile\"; \nb: visit 1, now; \nevents have the properties Items, device",
		},
		{
			"types inferred per cell", "user,visit,property_p\n" + strings.Join([]string{
				"a,1,TRUE", "a,1,false", "a,1,-1.50", "a,1,9007199254740993", "a,1,007", "a,1,12e5", `a,1,"1,5"`, "a,1,yes", "a,1,NA", "a,1,12345678901234567890", "a,1,1.2.3", "a,1, ",
			}, "\n"),
			`p true|p false|p "-1.50"|p 9007199254740993|p "007"|p "12e5"|p "1,5"|p "yes"|p "NA"|p "12345678901234567890"|p "1.2.3"|now; `,
		},
		{
			"JSON column of a CSV export", "user,visit,properties\na,1,\"{\"\"zip\"\":\"\"01\"\",\"\"rate\"\":3.0,\"\"none\"\":null}\"\nb,1,\n",
			"a: visit 1, now, rate 3.0, zip \"01\"; \nb: visit 1, now; \nevents have the properties rate, zip",
		},
		{
			"JSON strings of digits stay strings", `{"user":"a","visit":1,"properties":{"zip":"12345","items":3}}`,
			`a: visit 1, now, items 3, zip "12345"; ` + "\nevents have the properties items, zip",
		},
		{
			"JSON whose properties first appear late", strings.Repeat(`{"user":"a","visit":1}`+"\n", 1001) + `{"user":"b","visit":1,"properties":{"device":"mobile"}}`,
			`b: visit 1, now, device "mobile"; `,
		},
		{
			"columns named by flags are not properties", `{"visit":1,"property_gift":true,"properties":{"items":3,"User":"a"}}`,
			`a: visit 1, now, gift true, items 3; `,
		},
		{
			"invalid properties", `{"user":"a","visit":1,"properties":{"list":[1],"cart size":3,"items":3}}`,
			"a: visit 1, now, items 3; \nevents have the properties items\ninvalid properties were dropped (2); first reason: properties.cart size: the name must be",
		},
		{
			"properties that are not a JSON object", "user,visit,properties\na,1,red;large\n",
			"a: visit 1, now; \ninvalid properties were dropped (1); first reason: properties must be a JSON object",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			e := visitEvents()
			if strings.Contains(tt.text, "User") {
				e.UnitColumn = "properties.User"
			}
			got := previewImport(t, writeInput(t, tt.text), e)
			for want := range strings.SplitSeq(tt.want, "|") {
				if !strings.Contains(got, want) {
					t.Errorf("preview:\n%s\nwant:\n%s", got[max(0, len(got)-1000):], want)
				}
			}
		})
	}
}

// Properties are not part of an event's identity, so a later file that adds properties creates no second event.
func TestImportEvents_propertiesAddedLater(t *testing.T) {
	t.Parallel()
	m := newMemoryService()
	for i, text := range []string{"user,visit\na,1\n", "user,visit,property_device\na,1,mobile\n"} {
		got, err := csvimport.ImportEvents(t.Context(), m, writeInput(t, text), visitEvents())
		wantResult(t, got, err, csvimport.Result{Lines: 1, Inserted: int64(1 - i), Present: int64(i)})
	}
}

// A line with too many properties is still imported, without the excess property.
func TestImportEvents_tooManyProperties(t *testing.T) {
	t.Parallel()
	header, row := "user,visit", "a,1"
	for i := range experiment.MaxProperties + 1 {
		header, row = fmt.Sprintf("%s,property_p%d", header, i), fmt.Sprintf("%s,%d", row, i)
	}
	m := newMemoryService()
	got, err := csvimport.ImportEvents(t.Context(), m, writeInput(t, header+"\n"+row+"\n"), visitEvents())
	wantResult(t, got, err, csvimport.Result{Lines: 1, Inserted: 1})
	for _, e := range m.events {
		if len(e.Properties) != experiment.MaxProperties {
			t.Errorf("%d properties were sent, want %d", len(e.Properties), experiment.MaxProperties)
		}
	}
}

// A part stays within the request size limit even if JSON escaping makes the properties larger than in the file.
func TestImportEvents_partsWithProperties(t *testing.T) {
	t.Parallel()
	const rows = 20_000
	var stored atomic.Int64 // Parts arrive concurrently.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || len(body) > client.MaxPartBytes {
			t.Errorf("a part has %d bytes, %v, want at most %d", len(body), err, client.MaxPartBytes)
		}
		n := bytes.Count(body, []byte("\n"))
		stored.Add(int64(bytes.Count(body, []byte(`{"html":"\u003c`))))
		fmt.Fprintf(w, `{"inserted":%d,"present":0,"rejected":[]}`, n)
	}))
	defer server.Close()
	c, err := client.NewWith([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	text.WriteString("user,visit,property_html\n")
	for i := range rows {
		fmt.Fprintf(&text, "u%d,1,%s\n", i, strings.Repeat("<", 80))
	}
	got, err := csvimport.ImportEvents(t.Context(), c, writeInput(t, text.String()), visitEvents())
	wantResult(t, got, err, csvimport.Result{Lines: rows, Inserted: rows})
	if diff := cmp.Diff(rows, int(stored.Load())); diff != "" {
		t.Errorf("events with their property (-want +got):\n%s", diff)
	}
}

// Lines of one order that differ only in their item are separate events.
func TestImportEvents_items(t *testing.T) {
	t.Parallel()
	const text = "user,order,sku\na,7,1.10\na,7,1.1\na,7,0042\na,7,0042\n"
	for _, id := range []string{"", "order"} {
		m := newMemoryService()
		got, err := csvimport.ImportEvents(t.Context(), m, writeInput(t, text), csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "bought", ItemColumn: "sku", IDColumn: id})
		wantResult(t, got, err, csvimport.Result{Lines: 4, Inserted: 3, Present: 1})
		items := map[any]bool{}
		for _, e := range m.events {
			items[e.Properties["item"].Any()] = true
		}
		if diff := cmp.Diff(map[any]bool{"1.10": true, "1.1": true, "0042": true}, items); diff != "" {
			t.Errorf("items (-want +got):\n%s", diff)
		}
	}
}

func TestImportEvents_mangledItemIDs(t *testing.T) {
	t.Parallel()
	const text = "user,sku\na,4711\nb,4711.0\nc,1.23457E+11\nd,\ne,NULL\n"
	for _, tt := range []struct {
		column   string
		exact    bool
		rejected int64
		remark   string
	}{
		{"sku", false, 2, "models ignore 2 events whose sku is empty"},
		{"sku", true, 0, "models ignore 1 event whose sku is empty"},
		{"", false, 0, "models ignore 5 events without an item: specify the item with --item-column"},
	} {
		e := csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "bought", ItemColumn: tt.column}
		e.ExactIDs = tt.exact
		var remarks []string
		f := writeInput(t, text)
		f.Remark = func(text string) { remarks = append(remarks, text) }
		got, err := csvimport.ImportEvents(t.Context(), newMemoryService(), f, e)
		if err != nil || got.Rejected != tt.rejected || !strings.Contains(strings.Join(remarks, "\n"), tt.remark) {
			t.Errorf("%+v: %+v, %q, %v", tt, got, remarks, err)
		}
	}
}
