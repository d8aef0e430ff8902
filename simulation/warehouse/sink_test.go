package warehouse

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

const specialCharacters = "\"ü\\\n\t\r'😀 \\N `;--"

func key(password string) pipeline.Keys { return func(string) string { return password } }

func open(t *testing.T, to string) pipeline.Writer {
	t.Helper()
	w, err := clickhouse.Open(t.Context(), pipeline.Sink{Name: "house", To: to}, key(""))
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// record builds a record. columns holds pairs of a column name and a value.
func record(table string, generation, position int64, key string, columns ...any) pipeline.Record {
	for _, t := range pipeline.Tables() {
		if t.Name != table {
			continue
		}
		r := pipeline.Record{Table: t, Values: make([]any, len(t.Columns))}
		copy(r.Values, []any{generation, position, key, false, time.UnixMicro(1_700_000_000_123_456).UTC()})
		for i, c := range t.Columns {
			for j := 0; j < len(columns); j += 2 {
				if columns[j] == c.Name {
					r.Values[i] = columns[j+1]
				}
			}
		}
		return r
	}
	panic(table)
}

func batch(generation, position int64, records ...pipeline.Record) pipeline.Batch {
	return pipeline.Batch{
		ID: fmt.Sprintf("%d-%013d-%d", generation, position, time.Now().UnixMicro()), Records: records,
		Through: pipeline.Place{Generation: generation, Position: position}, Whole: true,
	}
}

func expect(t *testing.T, s *clickhousetest.Server, sql, want string) {
	t.Helper()
	if got := s.Query(sql); got != want {
		t.Errorf("%s\n got %q\nwant %q", sql, got, want)
	}
}

// await waits until a query returns a number other than 0.
func await(t *testing.T, s *clickhousetest.Server, sql string) {
	t.Helper()
	c := s.Client("system")
	testkit.NoError(t, poll.Until(t.Context(), 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		n, err := c.Number(ctx, sql)
		return n != 0, err
	}))
}

func TestSink_keepsEveryValueThroughAKill(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	var want []pipeline.Record
	for _, table := range pipeline.Tables() {
		for _, values := range []map[pipeline.Type]any{nil, {
			pipeline.Text: specialCharacters, pipeline.Integer: int64(math.MinInt64), pipeline.Float: 0.1 + 1.0/3, pipeline.Bool: true,
			pipeline.Time: time.UnixMicro(-1_234_567).UTC(), pipeline.JSON: `{"a": "\"ü\\\n", "b": 1.50, "c": true, "d": null}`,
		}} {
			r := record(table.Name, 7, int64(len(want)+1), fmt.Sprint(len(want)))
			for i := pipeline.Common; i < len(r.Values); i++ {
				r.Values[i] = values[table.Columns[i].Type]
			}
			want = append(want, r)
		}
	}
	w, b := open(t, s.URL("xpd")), batch(7, 18, want...)
	testkit.NoError(t, w.Write(t.Context(), b))
	s.Kill()
	if err := w.Write(t.Context(), b); err == nil {
		t.Error("a write to a stopped server succeeded")
	}
	s.Resume()
	if diff := cmp.Diff(want, s.Records("xpd")); diff != "" {
		t.Errorf("(-sent +read):\n%s", diff)
	}
	if at, whole := s.Place("xpd"); at != b.Through || !whole {
		t.Errorf("the sink is at the offset %v, backfill complete: %v", at, whole)
	}
	expect(t, s, `SELECT n, v, is FROM xpd.events ARRAY JOIN property_names AS n, property_values AS v, property_is_text AS is`, "a\t\"ü\\\n\t1\nb\t1.50\t0\nc\ttrue\t0")
	expect(t, s, `SELECT changed_at FROM xpd.units WHERE unit_id = `+clickhouse.Quote(specialCharacters), "2023-11-14 22:13:20")
}

func TestSink_viewsShowEachRowOnceAsItIsNow(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	w := open(t, s.URL("xpd"))
	testkit.NoError(t, s.Client("xpd").Exec(t.Context(), `SYSTEM STOP MERGES`))
	first := batch(1, 3, record("events", 1, 1, "a", "type", "view", "value", 1.0), record("events", 1, 2, "b", "type", "view"), record("events", 1, 3, "c", "type", "view"))
	second := batch(1, 5, record("events", 1, 4, "a", "type", "(view)"), record("events", 1, 5, "b", "deleted", true))
	for _, b := range []pipeline.Batch{first, first, second, second, first} {
		testkit.NoError(t, w.Write(t.Context(), b))
	}
	expect(t, s, `SELECT key, type, isNull(value) FROM xpd.events ORDER BY key`, "a\t(view)\t1\nc\tview\t1")
	expect(t, s, `SELECT count() FROM xpd.events WHERE type = 'view'`, "1")
	expect(t, s, `SELECT generation, position, whole FROM xpd.place`, "1\t5\t1")

	restored := batch(2, 0, record("events", 2, 0, "b", "type", "view"))
	restored.Whole = false
	testkit.NoError(t, w.Write(t.Context(), restored))
	expect(t, s, `SELECT key FROM xpd.events`, "b")
	expect(t, s, `SELECT generation, position, whole FROM xpd.place`, "2\t0\t0")
}

func TestSink_showsNoOffsetDuringBackfill(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	w := open(t, s.URL("xpd"))
	for _, at := range []int64{-2, 2, 4, 6, -6, -8, 10, 12, -15, 17} { // A negative position marks a batch of an incomplete backfill.
		b := batch(1, max(at, -at))
		b.Whole = at > 0
		testkit.NoError(t, w.Write(t.Context(), b))
	}
	var got []int64
	for position := range int64(20) {
		reached, whole, err := s.Client("xpd").Shows(t.Context(), pipeline.Place{Generation: 1, Position: position})
		if testkit.NoError(t, err); reached != (position <= 17) {
			t.Errorf("%d is reached: %v", position, reached)
		}
		if whole {
			got = append(got, position)
		}
	}
	if diff := cmp.Diff([]int64{2, 3, 4, 5, 10, 11, 12, 17}, got); diff != "" {
		t.Errorf("whole places (-want +got):\n%s", diff)
	}
}

func TestSink_addsWhatIsMissing(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	testkit.NoError(t, open(t, s.URL("xpd")).Write(t.Context(), batch(1, 1, record("events", 1, 1, "old", "type", "view"))))
	for _, sql := range []string{ // the schema of an earlier release, with a column that a user has added
		`DROP TABLE xpd.events`, `ALTER TABLE xpd.events_versions DROP COLUMN sender`, `ALTER TABLE xpd.events_versions ADD COLUMN mine String AFTER key`,
		`ALTER TABLE xpd.events_versions DROP COLUMN created_at, DROP COLUMN created_at_us`,
		`CREATE VIEW xpd.events AS SELECT key FROM xpd.events_versions`, `DROP TABLE xpd.units`, `DROP TABLE xpd.units_versions`,
	} {
		testkit.NoError(t, s.Client("xpd").Exec(t.Context(), sql))
	}
	testkit.NoError(t, open(t, s.URL("xpd")).Write(t.Context(), batch(1, 3, record("events", 1, 2, "new", "type", "view", "sender", int64(3)), record("units", 1, 3, "u"))))
	expect(t, s, `SELECT key, ifNull(sender, -1) FROM xpd.events ORDER BY key`, "new\t3\nold\t-1")
	expect(t, s, `SELECT key FROM xpd.units`, "u")
}

func TestSink_erasesDeletedPeople(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	of := func(table string, generation, position int64, key, unit string, more ...any) pipeline.Record {
		return record(table, generation, position, key, append(more, "unit_key", unit)...)
	}
	testkit.NoError(t, open(t, s.URL("xpd")).Write(t.Context(), batch(2, 11,
		of("units", 1, 50, "ann", "ann", "unit_id", "ann@example.com"),
		of("units", 2, 1, "ann", "ann", "unit_id", "ann@example.com"), of("units", 2, 2, "bob", "bob", "unit_id", "bob@example.com"),
		of("events", 2, 3, "e", "ann", "order_id", "hers"), of("sign_ins", 2, 4, "phone", "phone", "person", "ann"),
		of("events", 2, 5, "e", "nobody", "order_id", "hidden"), of("sign_ins", 2, 6, "phone", "phone", "person", "nobody"),
		of("units", 2, 7, "ann", "ann", "deleted", true),
		of("events", 2, 8, "back", "ann", "order_id", "later"),
		of("units", 2, 9, "bob", "bob", "deleted", true, "changed_at", time.Now()),
	)))
	testkit.NoError(t, open(t, s.URL("xpd")).Write(t.Context(), batch(2, 11))) // A new writer purges at once.
	await(t, s, `SELECT count() = 0 FROM system.mutations WHERE NOT is_done`)
	expect(t, s, `SELECT position, ifNull(unit_id, '') FROM xpd.units_versions ORDER BY position`, "2\tbob@example.com\n7\t\n9\t")
	expect(t, s, `SELECT order_id FROM xpd.events_versions ORDER BY position`, "hidden\nlater")
	expect(t, s, `SELECT person FROM xpd.sign_ins_versions`, "nobody")
	expect(t, s, `SELECT generation, position FROM xpd.erasures`, "2\t7")
}

// startTLSProxy starts a TLS-terminating proxy in front of a server.
func startTLSProxy(t *testing.T, s *clickhousetest.Server) (endpoint, ca string) {
	t.Helper()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Endpoint})
	f := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The server closes the request body when the response starts. If the proxy were still reading that body, the
		// proxy would drop its connection to ClickHouse and truncate the response.
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(f.Close)
	return f.Listener.Addr().String(), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw}))
}

func TestOpen_saysWhatToDo(t *testing.T) {
	t.Parallel()
	s, right := clickhousetest.Start(t), clickhousetest.Password
	secure, ca := startTLSProxy(t, s)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }))
	defer page.Close()
	gone := httptest.NewServer(nil)
	gone.Close()
	open(t, s.URL("xpd"))
	open(t, s.URL("changed"))
	for _, sql := range []string{
		`CREATE DATABASE theirs`, `CREATE TABLE theirs.events (id UInt8) ENGINE = Log`, `ALTER TABLE changed.events_versions MODIFY COLUMN sender Nullable(Int16)`,
	} {
		testkit.NoError(t, s.Client("xpd").Exec(t.Context(), sql))
	}
	for _, c := range []struct{ to, password, ca, want string }{
		{"shop@" + secure + "/xpd", right, ca, ""},
		{"shop@" + s.Endpoint + "/xpd?tls=off", right, "", ""},
		{"shop@" + secure + "/xpd", right, "", "in the option ca"},
		{"shop@" + s.Endpoint + "/xpd", right, "", "?tls=off"},
		{"shop@" + s.Endpoint + "/xpd", "", "", "sink.house.password"},
		{"shop@" + secure + "/xpd", "wrong" + right, ca, "sink.house.password"},
		{"nobody@" + secure + "/xpd", right, ca, `user "nobody"`},
		{"reader@" + secure + "/xpd", right, ca, `allow user "reader" to read, write`},
		{s.Native + "/xpd", "", "", "8123"},
		{page.Listener.Addr().String() + "/xpd", "", "", "does not respond like ClickHouse"},
		{gone.Listener.Addr().String() + "/xpd", "", "", "start the server"},
		{s.Endpoint, "", "", "must end with a database name"},
		{s.Endpoint + "/a`b", "", "", "must end with a database name"},
		{s.Endpoint + "/xpd?secure=true", "", "", "tls="},
		{s.Endpoint + "/theirs", "", "", "theirs.events already exists"},
		{s.Endpoint + "/changed", "", "", "change the type back to Nullable(Int64)"},
	} {
		w, err := clickhouse.Open(t.Context(), pipeline.Sink{Name: "house", To: "clickhouse://" + c.to, CA: c.ca}, key(c.password))
		if err == nil {
			testkit.NoError(t, w.Close())
		}
		if text := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.Contains(text, c.want) || strings.Contains(text, right) {
			t.Errorf("%s: %v, want %q", c.to, err, c.want)
		}
	}
	expect(t, s, `SELECT name FROM system.tables WHERE database = 'theirs'`, "events")
}

func TestHas(t *testing.T) {
	t.Parallel()
	server := clickhousetest.Start(t)
	w, at := open(t, server.URL("told")), pipeline.Place{Generation: 7, Position: 5}
	has := func(w pipeline.Writer, at pipeline.Place) bool {
		yes, err := pipeline.Has(t.Context(), w, at)
		testkit.NoError(t, err)
		return yes
	}
	empty := has(w, at)
	testkit.NoError(t, w.Write(t.Context(), pipeline.Batch{ID: "a", Through: at, Whole: true}))
	written, ahead := has(w, at), has(w, pipeline.Place{Generation: 7, Position: 6})
	testkit.NoError(t, server.Client("told").Exec(t.Context(), `DROP TABLE told.events_versions`))
	if dropped, madeAgain := has(w, at), has(open(t, server.URL("told")), at); empty || !written || ahead || dropped || madeAgain {
		t.Errorf("empty %v, written %v, ahead %v, with a table dropped %v, and made again %v", empty, written, ahead, dropped, madeAgain)
	}
}

func TestWrite_doesNotHideALossAfterTheCheck(t *testing.T) {
	t.Parallel()
	server, first := clickhousetest.Start(t), batch(7, 5)
	w := open(t, server.URL("emptied"))
	testkit.NoError(t, w.Write(t.Context(), first))
	if has, err := pipeline.Has(t.Context(), w, first.Through); err != nil || !has {
		t.Fatalf("Has() = %t, %v", has, err)
	}
	testkit.NoError(t, server.Client("emptied").Exec(t.Context(), `TRUNCATE TABLE emptied.places`))
	writeErr := w.Write(t.Context(), batch(7, 6))
	w = open(t, server.URL("emptied"))
	if has, err := pipeline.Has(t.Context(), w, first.Through); writeErr == nil || err != nil || has {
		t.Errorf("after the loss, Write() = %v, and Has() = %t, %v", writeErr, has, err)
	}
	testkit.NoError(t, w.Write(t.Context(), batch(7, 6)))
}

func TestSession_waitsUntilItIsFree(t *testing.T) {
	t.Parallel()
	session, end, err := clickhousetest.Start(t).Client("default").Session(t.Context())
	testkit.NoError(t, err)
	defer end(t.Context())
	other := make(chan error, 1)
	go func() { other <- session.Exec(t.Context(), `SELECT sleep(0.5)`) }()
	testkit.NoError(t, errors.Join(session.Exec(t.Context(), `SELECT sleep(0.5)`), <-other))
}
