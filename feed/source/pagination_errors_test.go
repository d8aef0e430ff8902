package source_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/source"
)

type paginationCase struct {
	from  string
	serve func(pageRequest)
	want  string // The IDs, or a part of the error.
}

func runPaginationCases(t *testing.T, cases map[string]paginationCase) {
	t.Helper()
	for name, tt := range cases {
		got := fetchIDs(t, tt.from, "data", tt.serve)
		if _, err := strconv.Atoi(tt.want); got != tt.want && (err == nil || !strings.Contains(got, tt.want)) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// replacePage serves JSON pages with additional members, and a fixed body in place of one page.
func replacePage(replaced int, body, members string) func(pageRequest) {
	return func(r pageRequest) {
		if page := max(1, r.at); page == replaced {
			fmt.Fprint(r, body)
		} else {
			r.writeJSON(page, strings.ReplaceAll(members, "NEXT", strconv.Itoa(page+1)))
		}
	}
}

func replaceXMLPage(replaced int, body string) func(pageRequest) {
	return func(r pageRequest) {
		if r.at == replaced {
			fmt.Fprint(r, body)
		} else {
			fmt.Fprintf(r, "<r>%s</r>", formatRows(r.at, "<data><id>%d</id><error>declined</error></data>", ""))
		}
	}
}

func TestPagination_errorPages(t *testing.T) {
	t.Parallel()
	const (
		byPage, byCursor = "?at={{page}}", "?at={{cursor}}\nnext: next"
		throttled        = `{"data":null,"errors":[{"message":"Throttled"}]}`
		reported         = "reports an error in errors (Throttled)"
	)
	runPaginationCases(t, map[string]paginationCase{
		"by page":              {byPage, replacePage(3, throttled, ""), "page 3: the response " + reported},
		"by cursor":            {byCursor, replacePage(3, throttled, `,"next":NEXT`), reported},
		"by last ID":           {"?at={{cursor}}\nnext: data[-1].id", replacePage(3, throttled, ""), reported},
		"by offset":            {"?at={{offset}}", replacePage(3, throttled, ""), reported},
		"without pagination":   {"", replacePage(1, throttled, ""), reported},
		"empty list":           {byPage, replacePage(2, `{"data":[],"error":"busy"}`, ""), "in error (busy)"},
		"success is false":     {byPage, replacePage(2, `{"data":[],"success":false}`, ""), "in success (false)"},
		"status is error":      {byPage, replacePage(2, `{"data":null,"status":"ERROR"}`, ""), "in status (ERROR)"},
		"claims to be the end": {byPage, replacePage(2, `{"data":[],"has_more":false,"error":"busy"}`, ""), "in error (busy)"},
		"long message":         {byPage, replacePage(2, `{"data":[],"error":"`+strings.Repeat("x", 600)+`"}`, ""), "in error, so"},
		"configured":           {byPage + "\nerror: meta.why", replacePage(2, `{"data":[{"id":4}],"meta":{"why":"busy"}}`, ""), "in meta.why (busy)"},
		"has_more disappears":  {byCursor + "\nhas_more: more", replacePage(3, `{"data":null}`, `,"next":NEXT,"more":true`), "reports more in more"},

		"XML":                 {byPage, replaceXMLPage(3, "<r><Error>Throttled</Error></r>"), "in Error (Throttled)"},
		"XML attribute":       {byPage, replaceXMLPage(1, `<r><error code="503"/></r>`), "in error (503)"},
		"XML with a new root": {byPage, replaceXMLPage(3, "<Busy><Why>Throttled</Why></Busy>"), "in Busy (Throttled)"},
		"XML after JSON":      {byPage, replacePage(3, "<Busy>Throttled</Busy>", ""), "in Busy (Throttled)"},

		"ignored":                   {byPage + "\nerror: none", replacePage(4, throttled, ""), allIDs},
		"after the total":           {byPage, replacePage(4, `{"error":"no such page"}`, `,"total":9`), allIDs},
		"null list at the end":      {byPage, replacePage(4, `{"data":null,"errors":[],"error":{"code":0,"message":"OK"},"ok":true}`, ""), allIDs},
		"has_more false, omitted":   {byCursor + "\nhas_more: more", replacePage(3, `{"data":[{"id":7}]}`, `,"next":NEXT,"more":true`), "1234567"},
		"empty XML errors":          {byPage, replaceXMLPage(4, `<r xmlns:i="i"><Errors count="0"/><Error i:nil="true"/><Time>5</Time></r>`), allIDs},
		"empty XML with a new root": {byPage, replaceXMLPage(4, `<nil-classes type="array"/>`), allIDs},
	})
}

func TestPagination_unusedNext(t *testing.T) {
	t.Parallel()
	serve := func(members string) func(pageRequest) { return replacePage(0, "", members) }
	runPaginationCases(t, map[string]paginationCase{
		"URL":    {"", serve(`,"count":9,"next":"http://shop.example/?at=2"`), "Set from.next to next,"},
		"OData":  {"", serve(`,"@odata.nextLink":"?at=2"`), "Set from.next to @odata.nextLink,"},
		"object": {"", serve(`,"links":{"next":{"href":"?at=2"}}`), "Set from.next to links.next.href,"},
		"cursor": {"", serve(`,"nextPageToken":"abc"`), "Set from.next to nextPageToken and put {{cursor}} in the request"},
		"XML":    {"", replaceXMLPage(0, "<r><data><id>1</id></data><NextToken>a</NextToken></r>"), "Set from.next to NextToken and"},
		"header": {"", func(r pageRequest) { r.Header().Set("X-Next-Page", "2"); r.writeJSON(1, "") }, "Set from.next to X-Next-Page and"},

		"GraphQL": {"", serve(`,"pageInfo":{"hasNextPage":true,"endCursor":"a"}`), "Set from.next to pageInfo.endCursor and"},

		"GraphQL, last page": {"", serve(`,"pageInfo":{"hasNextPage":false,"endCursor":"a"}`), "123"},
		"null":               {"", serve(`,"next":null,"next_page":0,"next_cursor":""`), "123"},
		"no more rows":       {"", serve(`,"next_cursor":"abc","has_more":false`), "123"},
		"ignored":            {"\nnext: none", serve(`,"next":"?at=2","none":"x"`), "123"},
		"ignored, by page":   {"?at={{page}}\nnext: none", serve(`,"next":"?at=2"`), allIDs},
		"ignored, by cursor": {"?at={{cursor}}\nnext: none", serve(""), "from.next: cannot be none"},
		"URL as a cursor":    {"?at={{cursor}}\nnext: next", serve(`,"next":"http://shop.example/?at=2"`), "Remove {{cursor}} from the request"},
	})
}

func TestPagination_warnsAboutErrorsBesideRows(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"data":[{"id":1}],"errors":[{"message":"a field is unavailable"}]}`)
	}))
	defer server.Close()
	f, err := feed.Parse("name: a\nschedule: manual\nto: {table: {name: t, columns: {id: integer}}}\nread: {rows: data}\nfrom: " + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	s, _ := openSource(t, f)
	fetched, err := s.Fetch(t.Context(), source.File{})
	if err != nil {
		t.Fatal(err)
	}
	defer fetched.Close()
	if len(fetched.Remarks) != 1 || !strings.Contains(fetched.Remarks[0], "reports an error in errors") {
		t.Errorf("got the warnings %q, want one about errors", fetched.Remarks)
	}
}
