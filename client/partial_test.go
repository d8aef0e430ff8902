package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// newScriptedClient returns a client of a server that sends the given responses in order.
func newScriptedClient(t *testing.T, responses ...string) *client.Client {
	t.Helper()
	pending := make(chan string, len(responses))
	for _, r := range responses {
		pending <- r
	}
	close(pending)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, <-pending) }))
	t.Cleanup(server.Close)
	c, err := client.NewWith([]string{server.URL}, client.Options{KeepTreatments: time.Nanosecond, HedgeAfter: -1})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestTreatment_keepsACachedTreatmentThatAnEdgeDoesNotKnow(t *testing.T) {
	t.Parallel()
	const unknown = `{"treatments":[{"experiment":"e","reason":"unavailable"}]}`
	c := newScriptedClient(t, `{"treatments":[{"experiment":"e","treatment":"green","reason":"assigned"}]}`, unknown, unknown)
	for range 3 {
		if got, err := c.Treatment(t.Context(), client.Unit{Type: "user", ID: "ann"}, "e"); got.Treatment != "green" || err != nil {
			t.Errorf("Treatment() = %+v, %v, want green", got, err)
		}
	}
}

func TestAsk_withholdsTheUnknownFlagOfAnOlderNode(t *testing.T) {
	t.Parallel()
	c := newScriptedClient(t, `{"values":{"f":false},"flags":[{"flag":"f","value":false,"source":"unavailable"}]}`)
	a, err := c.Ask(t.Context(), client.Question{Unit: client.Unit{Type: "user", ID: "ann"}, Flags: []string{"f"}})
	if !a.BoolOr("f", true) || len(a.Unavailable) != 1 || err != nil {
		t.Errorf("Ask() = %+v, %v, want no value", a, err)
	}
}
