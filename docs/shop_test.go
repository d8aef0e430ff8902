package docs

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

type order struct {
	Number string
	Cents  int64
}

// The Go of the README is this, and works.
func TestReadme_shop(t *testing.T) {
	t.Parallel()
	service := clienttest.New()
	service.Assign("checkout_button", "green", map[string]any{"button": "green"})
	node := httptest.NewServer(service)
	defer node.Close()
	nodes, token, folder, log := []string{node.URL}, "", t.TempDir(), slog.New(slog.DiscardHandler)
	r, customerID, order := httptest.NewRequest(http.MethodGet, "/", nil), "bob", order{"A-17", 1999}

	xpd, err := client.NewWith(nodes, client.Options{Token: token, GiveUp: 300 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	recorder, err := client.OpenRecorder(xpd, folder, client.RecorderOptions{Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	visitor := client.Unit{Type: "user", ID: customerID}
	page := func() string {
		button, _ := xpd.Treatment(r.Context(), visitor, "checkout_button")
		colour := button.StringOr("button", "blue")
		err = recorder.Expose(visitor, button)
		return colour
	}
	for range 100 { // a busy machine may make the page give up
		if page() == "green" || err != nil {
			break
		}
		_ = xpd.Ping(t.Context()) // its answer ends the pause that follows
	}
	if err != nil {
		t.Fatal(err)
	}
	err = recorder.Record(client.Event{Unit: visitor, Type: "purchase", OrderID: order.Number, ItemsTotal: &order.Cents, Currency: "EUR"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = recorder.Close(ctx)
	if err != nil || !service.Exposed(visitor, "checkout_button") || len(service.Events()) != 1 {
		t.Errorf("Close() = %v with the events %v, want the exposure and the purchase", err, service.Events())
	}
	wantInThisFile(t, "../README.md")
}

// wantInThisFile checks the lines of a page's Go, without their comments.
func wantInThisFile(t *testing.T, page string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("shop_test.go")
	if err != nil {
		t.Fatal(err)
	}
	code := regexp.MustCompile("(?s)```go\n(.*?)```").FindSubmatch(text)
	if code == nil {
		t.Fatalf("%s has no Go", page)
	}
	for line := range strings.Lines(string(code[1])) {
		if line, _, _ = strings.Cut(line, "//"); !strings.Contains(string(source), strings.TrimSpace(line)) {
			t.Errorf("%s has a line that is not tested: %s", page, line)
		}
	}
}
