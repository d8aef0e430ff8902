package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/feed/trial"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

func TestFeedTest_runsTheQuery(t *testing.T) {
	t.Parallel()
	pgtest.BinDir(t)
	page, err := os.ReadFile("../../docs/data/feed-postgresql.md")
	if err != nil {
		t.Fatal(err)
	}
	var example string
	for _, block := range strings.Split(string(page), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		example += text
	}
	for _, tt := range []struct{ old, changed, want string }{
		{want: "1 purchase, total net of refunds: 19.99 EUR"},
		{"FROM orders", "FROM sales", `FAILED: from.query: line 3 of the SQL: ERROR: relation "sales" does not exist`},
		{"CREATE TABLE", "CREATE TABEL", "test.source: line 1 of the SQL: syntax error"},
	} {
		path := filepath.Join(t.TempDir(), "orders.yaml")
		if err := os.WriteFile(path, []byte(strings.Replace(example, tt.old, tt.changed, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		err = run(t.Context(), []string{"feed", "test", path}, command.Streams{Out: &out, Err: &out})
		if (err != nil) != (tt.old != "") || !strings.Contains(fmt.Sprint(&out, err), tt.want) {
			t.Errorf("%v; want %s in:\n%s", err, tt.want, &out)
		}
	}
}

func TestFeedTest_examplesPassAndCanFail(t *testing.T) {
	t.Parallel()
	pgtest.BinDir(t)
	for _, tt := range []struct{ to, old, changed, want string }{
		{to: "events", want: "2 purchases, total net of refunds: 57.48 EUR"},
		{to: "assignments", want: "rejected: line 5: customer must not be empty"},
		{to: "attributes", want: `{"plan": "gold", "loyal": true, "orders": 12}`},
		{to: "table", want: "The test has passed"},
		{"table", "[broken, 1]", "[broken, 2]", `FAILED: SELECT * FROM reasons ORDER BY reason: got [["broken" "1"]`},
	} {
		text, sample, err := trial.Example("a", tt.to)
		dir := t.TempDir()
		text = strings.ReplaceAll(strings.Replace(text, tt.old, tt.changed, 1), "\n", "\r\n") // as Notepad saves it
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, "a.feed.yaml"), []byte("\ufeff"+text), 0o600), os.WriteFile(filepath.Join(dir, "a.sample.csv"), []byte(sample), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		err = run(t.Context(), []string{"feed", "test", filepath.Join(dir, "a")}, command.Streams{Out: &out, Err: &out})
		if (err != nil) != (tt.old != "") || !strings.Contains(out.String(), tt.want) {
			t.Errorf("%s: %v; want %s in:\n%s", tt.to, err, tt.want, &out)
		}
	}
}

func TestFeedDryRun_exitCodes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		result client.FeedComparison
		want   error
	}{
		{client.FeedComparison{Orders: 1, Equal: 1}, nil},
		{client.FeedComparison{Orders: 1, Different: 1}, command.ExitError{Code: 2}},
		{client.FeedComparison{Orders: 1, Equal: 1, Notes: []string{"the feed would reject 1 row"}}, command.ExitError{Code: 2}},
		{client.FeedComparison{Error: "the query has failed"}, command.ExitError{Code: 1}},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(tt.result)
		}))
		t.Cleanup(node.Close)
		err := run(t.Context(), []string{"feed", "run", "orders", "--dry-run", "--server", node.URL}, command.Streams{Out: t.Output(), Err: t.Output()})
		if !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v, want %v", tt.result, err, tt.want)
		}
	}
}
