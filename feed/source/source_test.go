package source_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/source"
)

// readSource returns the name and the pages of each file of a source, or the error message.
func readSource(t *testing.T, from string, change ...func(*source.Options)) string {
	t.Helper()
	f, err := feed.Parse("name: a\nschedule: manual\nto: {table: {name: t, columns: {x: text}, key: x}}\nfrom:\n  address: " + strings.ReplaceAll(from, "\n", "\n  "))
	if err != nil {
		t.Fatal(err)
	}
	o := source.Options{
		Feed: f, Dir: t.TempDir(), Patience: time.Minute, Since: f.From.Start, Until: time.Unix(1800000000, 0),
		Keys:  func(part string) string { return map[string]string{"token": "hush & <hush>"}[part] },
		Count: func(page *io.SectionReader) (int, error) { return int(page.Size()), nil },
	}
	for _, c := range change {
		c(&o)
	}
	s, err := source.Open(o)
	if err != nil {
		return err.Error()
	}
	defer s.Close()
	files, err := s.List(t.Context())
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, file := range files {
		c, err := s.Fetch(t.Context(), file)
		if err != nil {
			return err.Error()
		}
		all = append(all, file.Name)
		for _, page := range c.Pages {
			if text, _ := io.ReadAll(page); len(text) > 0 {
				all = append(all, string(text))
			}
		}
		c.Close()
	}
	return strings.Join(all, " ")
}

func TestDirectory(t *testing.T) {
	t.Parallel()
	dir, own := t.TempDir(), t.TempDir()
	for _, name := range []string{"a.csv", "a.done", "b.csv", "c.csv.part", "~$b.csv", ".hidden/d.csv", "day=1/e.parquet", "day=1/_SUCCESS", "day=2/f.parquet", "links/.keep"} {
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, nil, 0o600) != nil {
			t.Fatal(path)
		}
	}
	if got, want := readSource(t, dir), "a.csv a.done b.csv day=1/e.parquet day=2/f.parquet"; got != want {
		t.Errorf("all: %s, want %s", got, want)
	}
	if os.WriteFile(own+"/secret", nil, 0o600) != nil || os.Symlink(own+"/secret", dir+"/links/a") != nil {
		t.Fatal("cannot create the symbolic link")
	}
	for from, want := range map[string]string{
		"/*.csv": "a.csv b.csv", "/b.csv": "b.csv", "/later.csv": "", "/**/*.parquet": "day=1/e.parquet day=2/f.parquet", "/*/": "feeds may not read from",
		"/*.csv\nmarker: .done": "a.csv", "/day=*/*\nmarker: _SUCCESS": "day=1/e.parquet",
		"/typo": "the directory must be shared by all hosts", "/.hidden": "feeds may not read hidden", "/links": "feeds may not read from " + own,
	} {
		got := readSource(t, dir+from, func(o *source.Options) { o.Forbidden = []string{own} })
		if got != want && (!strings.Contains(want, " r") && !strings.Contains(want, "share") || !strings.Contains(got, want)) {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
}

func TestPages(t *testing.T) {
	t.Parallel()
	var busy atomic.Bool
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "key:", r.Header.Get("X-Key")) }))
	defer elsewhere.Close()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch at := r.URL.Path + "?" + r.URL.Query().Get("at"); at {
		case "/page?2":
			if !busy.Swap(true) {
				w.Header().Set("Retry-After", "0")
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			fallthrough
		case "/page?1", "/offset?0", "/offset?2", "/link?2":
			fmt.Fprint(w, "p", at[len(at)-1:])
		case "/link?":
			w.Header().Set("Link", `</link?at=9>; rel="last", </link?at=2>; rel="next"`)
		case "/cursor?":
			fmt.Fprint(w, `{"meta":{"next":"a+b"}}`)
		case "/cursor?a+b":
			fmt.Fprint(w, `{"meta":{}}`)
		case "/endless?", "/endless?1", "/endless?2":
			fmt.Fprintf(w, `{"next":%d,"n":%d}`, min(2, len(at)-len("/endless?")+1), len(at))
		case "/away?":
			fmt.Fprint(w, `{"next":"http://localhost:1/x"}`)
		case "/soap?":
			fmt.Fprint(w, r.Method, " ", r.Header.Get("Content-Type"), " ", string(body))
		case "/fault?":
			http.Error(w, "<Envelope><Body><Fault><faultstring>bad key "+strings.NewReplacer("&", "&amp;", "<", "&lt;").Replace(r.Header.Get("X-Key"))+"</faultstring></Fault></Body></Envelope>", http.StatusInternalServerError)
		case "/download?":
			http.Redirect(w, r, elsewhere.URL, http.StatusFound)
		case "/temporary?":
			http.Redirect(w, r, elsewhere.URL, http.StatusTemporaryRedirect)
		case "/cut?":
			w.Header().Set("Content-Length", "100")
			fmt.Fprint(w, "half")
		case "/same?":
			fmt.Fprint(w, "all")
		case "/hang?":
			<-r.Context().Done()
		}
	}))
	defer server.Close()
	const key = "\nheaders: {X-Key: '{{key.token}}'}"
	for from, want := range map[string]string{
		"/page?at={{page}}": "answer p1 p2", "/offset?at={{offset}}": "answer p0 p2", "/link": "answer p2",
		"/cursor?at={{cursor}}\nnext: meta.next": `answer {"meta":{"next":"a+b"}} {"meta":{}}`,
		"/endless?at={{cursor}}\nnext: next":     `answer {"next":1,"n":9} {"next":2,"n":10}`,
		"/cursor\nexpect: {meta.next: ok}":       `page 1: meta.next is "a+b", but from.expect requires "ok"`,
		"/cursor\nnext: meta.next":               "meta.next is not a URL: if the value is a cursor, put {{cursor}} in the request",
		"/away\nnext: next":                      "the next page is on another host, localhost:1, to which xpd does not send this feed's credentials",
		"/soap\nstart: 2026-01-01\nbody: <a k='{{key.token}}'>{{since.date}} {{until.unix}}</a>": "POST text/xml; charset=utf-8 <a k='hush &amp; &lt;hush&gt;'>2026-01-01 1800000000</a>",
		"/fault" + key: "responded with HTTP 500 Internal Server Error: bad key …", "/download" + key: "answer key:", "/cut": "unexpected EOF",
		"/same?page={{page}}":    "request the oldest rows first",
		"/temporary" + key:       "answer key:",
		"/temporary\nbody: <a/>": "if you trust that host, put it in from.address",
		"/?k={{key.other}}":      "add feed.a.other = … to each host's credentials file",
	} {
		if got := readSource(t, server.URL+from); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s, want %s", from, got, want)
		}
	}
	if got := readSource(t, server.URL+"/hang", func(o *source.Options) { o.Patience = 50 * time.Millisecond }); !strings.Contains(got, "has not responded for") {
		t.Errorf("a server that hangs: %s", got)
	}
}
