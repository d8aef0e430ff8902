package source_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/source"
)

// shopRow is one version of a row. Rows with the same ID are identical.
type shopRow struct{ id, version int }

// shop is a paginated API whose rows can change after each request.
type shop struct {
	shopSettings

	afterRequest func(*shop)

	mu       sync.Mutex
	rows     []shopRow    // oldest first
	touched  map[int]bool // the IDs of the rows that were inserted, updated or deleted
	lastID   int
	requests int
}

type shopSettings struct {
	pageSize    int
	paging      string // page, offset or link
	format      string // json, nested, csv or xml
	pastEnd     string // the response after the last page: empty by default, or 400, last or first
	newestFirst bool
	hasTotal    bool
	isVolatile  bool // each response gives each row another value in one column
	hasKey      bool // the feed's table has a key, so that a repeated row does no harm
}

func newShop(settings shopSettings, rows int) *shop {
	s := &shop{shopSettings: settings}
	for range rows {
		s.insert()
	}
	s.touched = map[int]bool{}
	return s
}

func (s *shop) insert() {
	s.lastID++
	s.rows = append(s.rows, shopRow{id: s.lastID})
	if s.touched != nil {
		s.touched[s.lastID] = true
	}
}

func (s *shop) remove(i int) {
	s.touched[s.rows[i].id] = true
	s.rows = slices.Delete(s.rows, i, i+1)
}

// update changes a row, which becomes the newest row if moves is true.
func (s *shop) update(i int, moves bool) {
	s.touched[s.rows[i].id] = true
	s.rows[i].version++
	if row := s.rows[i]; moves {
		s.rows = append(slices.Delete(s.rows, i, i+1), row)
	}
}

// changeAtRandom makes one of the given kinds of change. It spares the rows that have an identical row.
func (s *shop) changeAtRandom(random *rand.Rand, kinds string) {
	kind, i := kinds[random.IntN(len(kinds))], random.IntN(len(s.rows))
	switch {
	case kind == 'i':
		s.insert()
	case countIDs(s.rows)[s.rows[i].id] > 1:
	case kind == 'd' && len(s.rows) > 1:
		s.remove(i)
	default:
		s.update(i, kind == 'm')
	}
}

func countIDs(rows []shopRow) map[int]int {
	counts := map[int]int{}
	for _, row := range rows {
		counts[row.id]++
	}
	return counts
}

func (s *shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests++; s.afterRequest != nil {
		defer s.afterRequest(s)
	}
	if s.requests > 2000 {
		http.Error(w, "the pagination does not end", http.StatusTeapot)
		return
	}
	rows := slices.Clone(s.rows)
	if s.newestFirst {
		slices.Reverse(rows)
	}
	page, _ := strconv.Atoi(r.URL.Query().Get("page"))
	offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
	if offset += max(0, page-1) * s.pageSize; offset >= len(rows) {
		switch offset = len(rows); s.pastEnd {
		case "400":
			w.WriteHeader(http.StatusBadRequest)
			return
		case "last":
			offset = (len(rows) - 1) / s.pageSize * s.pageSize
		case "first":
			offset = 0
		}
	}
	if s.hasTotal {
		w.Header().Set("X-Total-Count", strconv.Itoa(len(rows)))
	}
	if s.paging == "link" && offset+s.pageSize < len(rows) {
		w.Header().Set("Link", fmt.Sprintf(`<?size=%d&page=%d>; rel="next"`, s.pageSize, max(1, page)+1))
	}
	fmt.Fprint(w, s.formatPage(rows[offset:min(offset+s.pageSize, len(rows))]))
}

func (s *shop) formatPage(rows []shopRow) string {
	layout := map[string][4]string{
		"json":   {`{"data":[`, `{"id":%d,"v":%d,"token":"%s"}`, ",", "]}"},
		"nested": {`{"data":[`, `{"lines":[{"id":%d,"v":%d},{"id":0,"v":0}],"token":"%s"}`, ",", "]}"},
		"csv":    {"id,v,token\n", "%d,%d,%s\n", "", ""},
		"xml":    {"<r>", "<data><id>%d</id><v>%d</v><token>%s</token></data>", "", "</r>"},
	}[s.format]
	var texts []string
	for _, row := range rows {
		token := "t"
		if s.isVolatile {
			token = fmt.Sprint("t", s.requests, "-", row.id)
		}
		texts = append(texts, fmt.Sprintf(layout[1], row.id, row.version, token))
	}
	return layout[0] + strings.Join(texts, layout[2]) + layout[3]
}

// fetch returns the rows that a feed reads from the shop, and the remarks on the download.
func (s *shop) fetch(t *testing.T) (rows []shopRow, remarks string, err error) {
	t.Helper()
	server := httptest.NewServer(s)
	defer server.Close()
	f, err := feed.Parse(fmt.Sprintf("name: a\nschedule: manual\nto: {table: {name: t, columns: {id: integer, v: integer}%s}}\nread: {rows: '%s'}\nfrom:\n  address: %s%s",
		map[bool]string{true: ", key: id"}[s.hasKey], map[string]string{"json": "data", "nested": "data.lines", "xml": "data"}[s.format],
		server.URL, map[string]string{"page": "?page={{page}}\n  first_page: 1", "offset": "?offset={{offset}}"}[s.paging]))
	if err != nil {
		t.Fatal(err)
	}
	from, converter := openSource(t, f)
	fetched, err := from.Fetch(t.Context(), source.File{})
	if err != nil {
		return nil, "", err
	}
	defer fetched.Close()
	var secondLines int
	_, err = converter.File("", time.Time{}, fetched.Pages)(func(l convert.Line) error {
		id, _ := strconv.Atoi(l.Cells[slices.Index(l.Shape.Names, "id")])
		version, _ := strconv.Atoi(l.Cells[slices.Index(l.Shape.Names, "v")])
		if id == 0 {
			secondLines++
		} else {
			rows = append(rows, shopRow{id, version})
		}
		return nil
	})
	if s.format == "nested" && secondLines != len(rows) {
		t.Errorf("got %d first lines and %d second lines", len(rows), secondLines)
	}
	return rows, strings.Join(fetched.Remarks, "\n"), err
}
