package csvimport_test

import (
	"io"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
)

const versionsHeader = "user,event,id,amount,order,at,changed\n"

func versionedEvents() csvimport.Events {
	e := logEvents()
	e.OccurredAtColumn, e.ChangedAtColumn, e.TimeZone = "at", "changed", "UTC"
	return e
}

func TestImportEvents_readsTheTimeOfChange(t *testing.T) {
	t.Parallel()
	const placed, first = "a: purchase of 5.00 EUR at 2026-01-13T00:00:00Z", "\nthe first purchase is 5.00 EUR"
	for lines, want := range map[string]string{
		"a,purchase,1,5.00,7,2026-01-13 00:00,":                 placed + ", changed at 2026-01-13T00:00:00Z; " + first,
		"a,purchase,1,5.00,7,13/01/2026 00:00,01/02/2026 00:00": placed + ", changed at 2026-02-01T00:00:00Z; " + first,
		"a,view,1,,,2026-01-13 00:00,soon":                      "a: view at 2026-01-13T00:00:00Z; ",
		"a,refund,1,5.00,7,2026-01-13 00:00,2026-01-13 00:00":   "a: purchase of -5.00 EUR at 2026-01-13T00:00:00Z; \nthe first purchase is -5.00 EUR",
		"a,purchase,1,5.00,,2026-01-13 00:00,2026-02-01 00:00":  placed + "; \nignored 1 value in column changed, because the purchase has no order ID" + first,
		"a,purchase,1,5.00,7,2026-01-13 00:00,\na,purchase,1,5.00,7,2026-01-13 00:00,2026-02-01 00:00\nb,purchase,1,6.00,7,2026-01-13 00:00,2026-02-02 00:00": placed +
			", changed at 2026-01-13T00:00:00Z; \n" + placed + ", changed at 2026-02-01T00:00:00Z; \n" +
			"b: purchase of 6.00 EUR at 2026-01-13T00:00:00Z, changed at 2026-02-02T00:00:00Z; " + first,
	} {
		if got := previewImport(t, writeInput(t, versionsHeader+lines), versionedEvents()); got != want {
			t.Errorf("preview of %s:\n%s\nwant:\n%s", lines, got, want)
		}
	}
	for lines, want := range map[string]string{
		"a,view,1,,,2026-01-13,":                          "column at has no time of day",
		"a,purchase,1,5.00,7,2026-01-13 10:00,2026-02-01": "column changed has no time of day",
		"a,refund,1,5.00,7,2026-01-13 00:00,soon":         "ignored 1 value in column changed, because a refund counts at the time in column at",
		"a,purchase,1,5.00,7,2026-01-13,soon":             "changed must be",

		"a,purchase,1,5.00,7,2026-01-13,2026-02-01\na,purchase,2,5.00,7,2026-01-13,2026-02-01": "1 row repeated the order ID and the time of change of an earlier row",
	} {
		if got := previewImport(t, writeInput(t, versionsHeader+lines), versionedEvents()); !strings.Contains(got, want) {
			t.Errorf("preview of %s:\n%s\nwant %s", lines, got, want)
		}
	}
}

func TestImportEvents_timeOfChangeNeedsAnOrderAndItsTime(t *testing.T) {
	t.Parallel()
	withoutOrder, withoutTime := versionedEvents(), versionedEvents()
	withoutOrder.OrderColumn, withoutTime.OccurredAtColumn = "", ""
	for want, e := range map[string]csvimport.Events{"requires --order-column": withoutOrder, "requires --occurred-at-column": withoutTime} {
		if got := previewImport(t, writeInput(t, versionsHeader), e); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// The proxy makes the node as ignorant of the time of change as an earlier release, by renaming the parameter and the field.
func TestImportEvents_timeOfChangeFailsOnAnEarlierRelease(t *testing.T) {
	t.Parallel()
	s := serve(t)
	target, err := url.Parse(s.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.URL.RawQuery = strings.ReplaceAll(r.Out.URL.RawQuery, "changed_at", "no_changed_at")
		body, _ := io.ReadAll(r.In.Body) // The node refuses an incomplete body.
		renamed := strings.ReplaceAll(string(body), "changed_at", "no_changed_at")
		r.Out.Body, r.Out.ContentLength = io.NopCloser(strings.NewReader(renamed)), int64(len(renamed))
	}})
	defer proxy.Close()
	c, err := client.New([]string{proxy.URL}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, to := range map[string]csvimport.EventSender{"parts": c, "batches": struct{ csvimport.EventSender }{c}} {
		_, err := csvimport.ImportEvents(t.Context(), to, writeInput(t, versionsHeader+"a,purchase,1,5.00,7,2026-01-13,2026-02-01"), versionedEvents())
		if err == nil || !strings.Contains(err.Error(), "upgrade all nodes") || s.count(t, `SELECT count(*) FROM event`) > 0 {
			t.Errorf("an import in %s gives %v, want advice to upgrade and no events", name, err)
		}
	}
}

func TestImportEvents_rejectsAFutureTimeOfChange(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for name, to := range map[string]csvimport.EventSender{"parts": s.Client, "batches": struct{ csvimport.EventSender }{s.Client}} {
		o := writeInput(t, versionsHeader+"a,purchase,1,5.00,7,2026-01-13,"+time.Now().AddDate(0, 0, 2).Format(time.DateOnly))
		got, err := csvimport.ImportEvents(t.Context(), to, o, versionedEvents())
		if rejects := readFile(t, o.Rejects); err != nil || got.Rejected != 1 || !strings.Contains(rejects, "changed_at: is more than") {
			t.Errorf("an import in %s gives %+v, %v, and the rejects %s", name, got, err, rejects)
		}
	}
}

func TestImportEvents_jsonRowKeepsThePropertiesThatItOmits(t *testing.T) {
	t.Parallel()
	const order = `{"user":"a","event":"purchase","id":1,"order":7,"at":"2026-01-13 10:00",`
	for members, want := range map[string]int64{``: 2, `,"properties":null`: 1, `,"properties":{}`: 1, `,"properties":{"size":3}`: 1} {
		s := serve(t)
		for _, row := range []string{
			order + `"amount":"5.00","changed":"2026-01-13 10:00","properties":{"category":"shoes"}}`,
			order + `"amount":"4.00","changed":"2026-01-14 10:00"` + members + `}`,
		} {
			if _, err := csvimport.ImportEvents(t.Context(), s.Client, writeInput(t, row), versionedEvents()); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.count(t, `SELECT count(*) FROM event WHERE properties ->> 'category' = 'shoes'`); got != want {
			t.Errorf("after a change with %q, %d versions have the category, want %d", members, got, want)
		}
	}
}
