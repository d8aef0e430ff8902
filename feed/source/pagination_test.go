package source_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/source"
)

// pageRequest is a request to an API with the rows 1 to 9 on three pages.
type pageRequest struct {
	http.ResponseWriter

	request *http.Request
	at      int // The query parameter "at".
	serial  int // Differs for every request.
}

// formatRows returns the rows of a page, counted from 1.
func formatRows(page int, format, separator string) string {
	var rows []string
	for id := 3*page - 2; id <= 3*page && id >= 1 && id <= 9; id++ {
		rows = append(rows, fmt.Sprintf(format, id))
	}
	return strings.Join(rows, separator)
}

func (r pageRequest) writeJSON(page int, members string) {
	fmt.Fprintf(r, `{"time":%d,"data":[%s]%s}`, r.serial, formatRows(page, `{"id":%d}`, ","), members)
}

func (r pageRequest) writeSOAP(page int) {
	fmt.Fprintf(r, `<s:Envelope xmlns:s="s"><s:Header><t>%d</t></s:Header><s:Body><Reply><Time>%[1]d</Time><Total>9</Total>%s</Reply></s:Body></s:Envelope>`,
		r.serial, formatRows(page, `<data><id>%d</id></data>`, "\n"))
}

// openSource opens the source of a feed, and closes the source when the test ends.
func openSource(t *testing.T, f feed.Feed) (*source.Source, *convert.Converter) {
	t.Helper()
	converter, err := convert.Compile(f)
	if err != nil {
		t.Fatal(err)
	}
	s, err := source.Open(source.Options{Feed: f, Dir: t.TempDir(), Patience: time.Minute, Keys: func(string) string { return "" }, Count: converter.Count})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, converter
}

// fetchIDs returns the IDs that a feed with these settings fetches, or the error.
func fetchIDs(t *testing.T, from, rows string, serve func(pageRequest)) string {
	t.Helper()
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at, _ := strconv.Atoi(r.URL.Query().Get("at"))
		if n := int(requests.Add(1)); n <= 100 {
			serve(pageRequest{w, r, at, n})
		} else {
			http.Error(w, "the pagination does not end", http.StatusTeapot)
		}
	}))
	defer server.Close()
	f, err := feed.Parse("name: a\nschedule: manual\nto: {table: {name: t, columns: {id: integer}}}\nread: {rows: '" + rows + "'}\nfrom:\n  address: " +
		server.URL + strings.ReplaceAll(from, "\n", "\n  "))
	if err != nil {
		return err.Error()
	}
	s, converter := openSource(t, f)
	fetched, err := s.Fetch(t.Context(), source.File{})
	if err != nil {
		return err.Error()
	}
	defer fetched.Close()
	var ids string
	_, err = converter.File("", time.Time{}, fetched.Pages)(func(l convert.Line) error {
		ids += l.Cells[slices.Index(l.Shape.Names, "id")]
		return nil
	})
	if err != nil {
		return err.Error()
	}
	return ids
}

const allIDs = "123456789"

func TestPagination(t *testing.T) {
	t.Parallel()
	fromZero := func(members string) func(pageRequest) {
		return func(r pageRequest) { r.writeJSON(r.at+1, members) }
	}
	lastID := func(r pageRequest) {
		if query := r.request.URL.Query(); query.Has("at") && query.Get("at") == "" {
			r.WriteHeader(http.StatusBadRequest)
			return
		}
		r.writeJSON(r.at/3+1, fmt.Sprintf(`,"has_more":%t`, r.at < 6))
	}
	refusesPageFour := func(status int, header, value string) func(pageRequest) {
		return func(r pageRequest) {
			if r.at < 1 || r.at > 3 {
				r.WriteHeader(status)
				return
			}
			r.Header().Set(header, value)
			r.writeJSON(r.at, "")
		}
	}
	losesPage := func(lost, status int, members string) func(pageRequest) {
		return func(r pageRequest) {
			if page := max(1, r.at); page == lost {
				r.WriteHeader(status)
			} else {
				r.writeJSON(page, strings.ReplaceAll(members, "NEXT", strconv.Itoa(page+1)))
			}
		}
	}
	links := func(format string) func(pageRequest) {
		return func(r pageRequest) {
			if r.at < 2 {
				r.Header().Set("Link", fmt.Sprintf(format, r.at+1))
			}
			r.writeJSON(r.at+1, "")
		}
	}
	var hasGrown atomic.Bool
	const byPage, byOffset, byCursor = "?at={{page}}", "?at={{offset}}", "?at={{cursor}}"
	for name, tt := range map[string]struct {
		from  string
		serve func(pageRequest)
		want  string // The IDs, or a part of the error.
	}{
		"pages from 0":                 {byPage + "\nfirst_page: 0", fromZero(""), allIDs},
		"pages from 0, not configured": {byPage, fromZero(""), "Set from.first_page to 0"},
		"pages from 0, with a total":   {byPage, fromZero(`,"total":9`), "fetched 6 rows, but the source reports 9 in total"},
		"pages from 0, only one":       {byPage, func(r pageRequest) { r.writeJSON(3*r.at+1, "") }, "Set from.first_page to 0"},
		"page 0 ignored on purpose":    {byPage + "\nfirst_page: 1", fromZero(""), "456789"},
		"page 0 is page 1":             {byPage, func(r pageRequest) { r.writeJSON(max(1, r.at), "") }, allIDs},
		"page 0 is the last page":      {byPage, func(r pageRequest) { r.writeJSON(map[int]int{0: 3, 1: 1, 2: 2, 3: 3}[r.at], "") }, allIDs},
		"page 0 is a page 1 that has grown": {byPage, func(r pageRequest) {
			if r.at == 0 {
				hasGrown.Store(true)
			}
			if hasGrown.Load() {
				fmt.Fprintf(r, `{"data":[%s]}`, map[int]string{
					1: `{"id":0},{"id":1},{"id":2}`, 2: `{"id":3},{"id":4},{"id":5}`, 3: `{"id":6},{"id":7},{"id":8}`, 4: `{"id":9}`,
				}[max(1, r.at)])
			} else {
				r.writeJSON(r.at, "")
			}
		}, "0" + allIDs},

		"link with two relations": {"", links(`<?at=%d>; rel="last next"`), allIDs},
		"link among others":       {"", links(`<?at=7>; title="a, b; rel=next <c>"; rel=prev, <?at=%d>;REL = Next;type="a/b"`), allIDs},

		"empty page":                    {byPage, losesPage(2, http.StatusOK, ""), "page 2: the response is empty (HTTP 200), but the following page has rows"},
		"empty first page":              {byPage, losesPage(1, http.StatusOK, ""), "page 1: the response is empty"},
		"404 in the middle":             {byPage, losesPage(2, http.StatusNotFound, ""), "page 2: the response is empty (HTTP 404)"},
		"empty last page, with a total": {byPage, losesPage(3, http.StatusOK, `,"meta":{"total":9}`), "fetched 6 rows, but the source reports 9 in meta.total"},
		"empty page after the last":     {byPage, losesPage(4, http.StatusOK, ""), allIDs},
		"empty page by cursor":          {byCursor + "\nnext: next", losesPage(2, http.StatusOK, `,"next":NEXT`), "page 2: the response is empty"},
		"204 after the last cursor":     {byCursor + "\nnext: next", losesPage(4, http.StatusNoContent, `,"next":NEXT`), allIDs},
		"empty page by offset": {byOffset, func(r pageRequest) {
			if r.at != 3 {
				r.writeJSON(r.at/3+1, "")
			}
		}, "page 2: the response is empty"},
		"cursor past pages without rows": {byCursor + "\nnext: next", func(r pageRequest) {
			r.writeJSON([]int{1, 0, 0, 2, 3}[r.at], fmt.Sprintf(`,"next":%q`, []string{"1", "2", "3", "4", ""}[r.at]))
		}, allIDs},

		"last ID":                   {byCursor + "&n=3\nnext: data[-1].id\nhas_more: has_more", lastID, allIDs},
		"last ID with dots":         {byCursor + "\nnext: data.-1.id", lastID, allIDs},
		"last ID with a start":      {byCursor + "\nnext: data[-1].id\nfirst_cursor: 3", lastID, "456789"},
		"last ID in XML":            {byCursor + "\nnext: data[-1].id", func(r pageRequest) { r.writeSOAP(r.at/3 + 1) }, allIDs},
		"last ID misspelled":        {byCursor + "\nnext: data[-1].key", lastID, "no cursor at data[-1].key"},
		"last ID without its list":  {byCursor + "\nnext: id\nfirst_cursor: 0", lastID, "the source reports more in has_more"},
		"has_more ends the pages":   {byPage + "\nhas_more: more", func(r pageRequest) { r.writeJSON(r.at, fmt.Sprintf(`,"more":%t`, r.at < 2)) }, "123456"},
		"has_more is not a boolean": {byPage + "\nhas_more: data", fromZero(""), "from.has_more must name true or false"},

		"400 after a configured page count": {byPage + "\npage_count: Pages", refusesPageFour(http.StatusBadRequest, "Pages", "3"), allIDs},
		"500 after a configured page count": {byPage + "\npage_count: Pages", refusesPageFour(http.StatusInternalServerError, "Pages", "3"), allIDs},
		"400 after a detected page count":   {byPage, refusesPageFour(http.StatusBadRequest, "X-WP-TotalPages", "3"), allIDs},
		"400 after a configured total":      {byPage + "\ntotal: Rows", refusesPageFour(http.StatusBadRequest, "Rows", "9"), allIDs},
		"400 before the total":              {byPage, refusesPageFour(http.StatusBadRequest, "X-Total-Count", "10"), "page 4: 127.0.0.1"},
		"400 without a count":               {byPage, refusesPageFour(http.StatusBadRequest, "Other", "3"), "responded with HTTP 400"},
		"404 before the page count":         {byPage, refusesPageFour(http.StatusNotFound, "X-Total-Pages", "4"), "fetched 3 pages, but the source reports 4 in X-Total-Pages"},
		"total that is too low":             {byPage + "\ntotal: Rows", refusesPageFour(http.StatusNotFound, "Rows", "3"), allIDs},
		"400 after a page size named total": {byPage, refusesPageFour(http.StatusBadRequest, "X-Total", "3"), "responded with HTTP 400"},
		"total that is ignored":             {byPage + "\ntotal: none", refusesPageFour(http.StatusNotFound, "X-Total-Count", "99"), allIDs},
		"total misspelled":                  {byPage + "\ntotal: Rowz", refusesPageFour(http.StatusNotFound, "Rows", "9"), "no value or header named Rowz: correct from.total"},
		"total without pagination":          {"?at=1", refusesPageFour(http.StatusNotFound, "X-Total-Count", "9"), "fetched 3 rows, but the source reports 9"},
		"total in XML":                      {byPage + "\ntotal: Total", func(r pageRequest) { r.writeSOAP(r.at + 1) }, "fetched 6 rows, but the source reports 9 in Total"},
		"sum of money named total":          {"", fromZero(`,"total":1999`), "123"},

		"last page repeats":             {byPage, func(r pageRequest) { r.writeJSON(min(3, r.at), "") }, allIDs},
		"last page repeats in SOAP":     {byPage, func(r pageRequest) { r.writeSOAP(min(3, r.at)) }, allIDs},
		"a page repeats too early":      {byPage, func(r pageRequest) { r.writeJSON(min(2, r.at), `,"total":9`) }, "fetched 6 rows"},
		"the counted last page repeats": {byPage + "\npage_count: n", func(r pageRequest) { r.writeJSON(min(2, r.at), `,"n":3`) }, "fetched 2 pages"},
		"the only page repeats":         {byPage, func(r pageRequest) { r.writeJSON(1, `,"total":3`) }, "123"},
		"page number has no effect":     {byPage, func(r pageRequest) { r.writeJSON(1, "") }, "page 2: the page is the same as the first"},

		"first_page without a page": {"?a\nfirst_page: 0", nil, "from.first_page: has no effect without {{page}}"},
		"first_page out of range":   {byPage + "\nfirst_page: 2", nil, "must be 0 or 1"},
		"index other than -1":       {byCursor + "\nnext: data[0].id", nil, "can select only the last item"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := fetchIDs(t, tt.from, "data", tt.serve)
			if _, err := strconv.Atoi(tt.want); got != tt.want && (err == nil || !strings.Contains(got, tt.want)) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// formatOrder returns one of four orders, counted from 0, whose line items are the rows. The second order has none.
func formatOrder(i int) string {
	if i > 3 {
		return ""
	}
	return fmt.Sprintf(`{"no":%d,"lines":[%s]}`, i+1, formatRows([]int{1, 0, 2, 3}[i], `{"id":%d}`, ","))
}

func TestPagination_layouts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		from, rows string
		serve      func(pageRequest)
	}{
		"list in an object": {"?at={{offset}}\ntotal: data.n", "data.orders", func(r pageRequest) {
			fmt.Fprintf(r, `{"data":{"n":9,"orders":[%s]}}`, formatRows(r.at/3+1, `{"id":%d}`, ","))
		}},
		"line items by offset, past orders without lines": {"?at={{offset}}", "orders.lines", func(r pageRequest) {
			fmt.Fprintf(r, `{"total":4,"orders":[%s]}`, formatOrder(r.at))
		}},
		"line items by the last order's ID": {"?at={{cursor}}\nnext: orders[-1].no", "orders.lines", func(r pageRequest) {
			fmt.Fprintf(r, `{"orders":[%s]}`, formatOrder(r.at))
		}},
		"line items of a bare list": {"?at={{page}}\nfirst_page: 0", "lines", func(r pageRequest) {
			fmt.Fprintf(r, `[%s]`, formatOrder(r.at))
		}},
		"last ID of a bare list": {"?at={{cursor}}\nnext: '[-1].id'", "", func(r pageRequest) {
			fmt.Fprintf(r, `[%s]`, formatRows(r.at/3+1, `{"id":%d}`, ","))
		}},
		"CSV with a cursor in a header": {"?at={{cursor}}\nnext: Cursor", "", func(r pageRequest) {
			if r.at < 2 {
				r.Header().Set("Cursor", strconv.Itoa(r.at+1))
			}
			fmt.Fprint(r, "id,v\n", formatRows(r.at+1, "%d,x\n", ""))
		}},
	} {
		if got := fetchIDs(t, tt.from, tt.rows, tt.serve); got != allIDs {
			t.Errorf("%s: got %q, want %q", name, got, allIDs)
		}
	}
}
