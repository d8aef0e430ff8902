package hook_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/hook"
	"github.com/xpd-platform/xpd/simulation/readback"
)

func lookUpCredential(part string) string {
	return map[string]string{"secret": "whsec_aHVzaGh1c2hodXNo", "authorization": "Bearer hush"}[part]
}

// receiver is a webhook endpoint that records the batch requests that it accepts.
type receiver struct {
	readback.Webhook

	sink pipeline.Sink

	mu          sync.Mutex
	tries       int
	ids, bodies []string
}

// startReceiver starts a receiver. For each batch request, refuse returns an HTTP error status, or 0 to accept the request.
func startReceiver(t *testing.T, refuse func(try int, body []byte, h http.Header) int) *receiver {
	t.Helper()
	r := new(receiver)
	r.Secret = lookUpCredential("secret")
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		body, _ := io.ReadAll(req.Body)
		if req.Header.Get("Authorization") != lookUpCredential("authorization") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if bytes.Contains(body, []byte(`"batch"`)) {
			if r.tries++; refuse != nil {
				if status := refuse(r.tries, body, w.Header()); status != 0 {
					w.WriteHeader(status)
					return
				}
			}
			r.ids, r.bodies = append(r.ids, req.Header.Get("Webhook-Id")), append(r.bodies, string(body))
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		r.ServeHTTP(w, req)
	}))
	t.Cleanup(s.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	r.sink = pipeline.Sink{Name: "crm", To: s.URL + "/hush" + t.TempDir(), CA: string(ca)} // Ports can be reused, so the path is unique.
	return r
}

// writeBatches writes the batches with a new writer, as the outbox does after an error.
func (r *receiver) writeBatches(ctx context.Context, batches ...pipeline.Batch) error {
	w, err := hook.Open(ctx, r.sink, lookUpCredential)
	if err != nil {
		return err
	}
	defer w.Close()
	for _, b := range batches {
		if err := w.Write(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// writeWithRetries retries a batch until the write succeeds, as the outbox does.
func (r *receiver) writeWithRetries(t *testing.T, b pipeline.Batch) {
	t.Helper()
	for range 50 {
		if r.writeBatches(t.Context(), b) == nil {
			return
		}
	}
	t.Fatal("the batch was not delivered in 50 attempts")
}

func (r *receiver) writeAndVerify(t *testing.T, batches ...pipeline.Batch) {
	t.Helper()
	if err := r.writeBatches(t.Context(), batches...); err != nil {
		t.Fatal(err)
	}
	c := r.Content()
	if diff := c.Differ(batches...); diff != "" {
		t.Error(diff)
	}
	if !slices.IsSortedFunc(c.Records, func(a, b pipeline.Record) int { return int(a.Position() - b.Position()) }) {
		t.Error("the records arrived out of order")
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	r := startReceiver(t, nil)
	large := readback.Batch(readback.Events(100, 3000)...)
	r.writeAndVerify(t, readback.Batch(readback.Awkward()...), large, pipeline.Batch{ID: "none", Through: pipeline.Place{Generation: 7, Position: 5000}})
	var placed []bool
	for _, body := range r.bodies {
		if placed = append(placed, strings.Contains(body, `"place"`)); len(body) > 500_200 {
			t.Errorf("a body has %d bytes", len(body))
		}
	}
	if want := []bool{true, false, false, true, true}; !slices.Equal(placed, want) {
		t.Fatalf("bodies with an offset: %v, want %v", placed, want)
	}
	if want := `{"sink":"crm","batch":"none","records":[],"place":{"generation":7,"position":5000,"whole":false}}`; r.bodies[4] != want {
		t.Errorf("a batch without records is %s", r.bodies[4])
	}
	if err := r.writeBatches(t.Context(), large); err != nil || !slices.Equal(r.ids[1:4], r.ids[5:]) || len(slices.Compact(slices.Sorted(slices.Values(r.ids)))) != 5 {
		t.Errorf("second Write() = %v, with the IDs %q", err, r.ids)
	}
}

func failEverySecondRequest(try int, _ []byte, _ http.Header) int {
	return (1 - try%2) * http.StatusBadGateway
}

func TestWrite_resumesInterruptedBatch(t *testing.T) {
	t.Parallel()
	r, b := startReceiver(t, failEverySecondRequest), readback.Batch(readback.Events(0, 3000)...)
	for range 2 {
		if err := r.writeBatches(t.Context(), b); err == nil || r.Content().Through.Position != 0 {
			t.Fatalf("Write() = %v, and the receiver is at offset %s", err, r.Content().Through)
		}
	}
	r.writeAndVerify(t, b)
}

func TestWrite_restartsBatchIfRowsChanged(t *testing.T) {
	t.Parallel()
	r, b := startReceiver(t, failEverySecondRequest), readback.Batch(readback.Events(0, 2000)...)
	if err := r.writeBatches(t.Context(), b); err == nil {
		t.Fatal("Write() succeeded, want an error")
	}
	b.Records = b.Records[1:]
	r.writeWithRetries(t, b)
	if got := len(pipeline.Current(r.Content().Records, b.Through)["events"]); got != 2000 {
		t.Errorf("the receiver has %d rows of 2000", got)
	}
}

func TestWrite_shrinksRequestsThatAreTooLarge(t *testing.T) {
	t.Parallel()
	r := startReceiver(t, func(_ int, body []byte, _ http.Header) int {
		if len(body) > 10_000 {
			return http.StatusRequestEntityTooLarge
		}
		return 0
	})
	r.writeAndVerify(t, readback.Batch(readback.Events(0, 200)...))
	huge := readback.Row("targets", 204, "huge", map[string]any{"reason": strings.Repeat("x", 20_000)})
	if err := r.writeBatches(t.Context(), readback.Batch(append(readback.Events(200, 3), huge)...)); err == nil || !strings.Contains(err.Error(), "accept the record targets/huge") {
		t.Errorf("Write() = %v", err)
	}
}

func TestWrite_shrinksRequestsForSlowReceiver(t *testing.T) {
	t.Parallel()
	r := startReceiver(t, func(_ int, body []byte, _ http.Header) int {
		if len(body) > 30_000 {
			return http.StatusGatewayTimeout
		}
		return 0
	})
	b := readback.Batch(readback.Events(0, 400)...)
	r.writeWithRetries(t, b)
	if diff := r.Content().Differ(b); diff != "" {
		t.Error(diff)
	}
}

func throttleFirstRequest(seconds string) func(int, []byte, http.Header) int {
	return func(try int, _ []byte, h http.Header) int {
		if try > 1 {
			return 0
		}
		h.Set("Retry-After", seconds)
		return http.StatusTooManyRequests
	}
}

func TestWrite_honorsRetryAfter(t *testing.T) {
	t.Parallel()
	b := readback.Batch(readback.Events(0, 1)...)
	startReceiver(t, throttleFirstRequest("1")).writeAndVerify(t, b)

	r := startReceiver(t, throttleFirstRequest("600"))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for range 2 {
		if err := r.writeBatches(ctx, b); err == nil || !strings.Contains(err.Error(), "with Retry-After 10m") || r.tries != 1 {
			t.Errorf("Write() = %v after %d tries", err, r.tries)
		}
	}
}

func TestWrite_endsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	r := startReceiver(t, func(int, []byte, http.Header) int { cancel(); <-t.Context().Done(); return 0 })
	if err := r.writeBatches(ctx, readback.Batch(readback.Events(0, 1)...)); err == nil {
		t.Error("Write() succeeded, want an error")
	}
}

func TestOpen_errorsGiveAdvice(t *testing.T) {
	t.Parallel()
	good := startReceiver(t, nil).sink
	missing := httptest.NewServer(http.NotFoundHandler())
	defer missing.Close()
	for _, tt := range []struct{ to, ca, wrongKey, want string }{
		{good.To, good.CA, "secret", "401 Unauthorized: put the receiver's credentials in each host's credentials file, as sink.crm.secret"},
		{good.To, good.CA, "authorization", "sink.crm.authorization"},
		{good.To, "", "", "in the option ca"},
		{good.To, "ca.pem", "", "expected certificates in PEM"},
		{missing.URL + "/hush", "", "", "use a URL that accepts POST requests"},
		{"http://127.0.0.1:1/hush", "", "", "start the server"},
		{"https:///hush", "", "", "to: expected a URL"},
	} {
		_, err := hook.Open(t.Context(), pipeline.Sink{Name: "crm", To: tt.to, CA: tt.ca}, func(part string) string {
			if part == tt.wrongKey {
				return "hush"
			}
			return lookUpCredential(part)
		})
		if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("Open(%s) = %v, want %q", tt.to, err, tt.want)
		}
	}
}

func BenchmarkWrite(b *testing.B) {
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer s.Close()
	w, err := hook.Open(b.Context(), pipeline.Sink{Name: "crm", To: s.URL}, lookUpCredential)
	if err != nil {
		b.Fatal(err)
	}
	defer w.Close()
	readback.Measure(b, w)
}

func TestOpen_warnsAboutASecretWithoutPrefix(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	for secret, warns := range map[string]bool{"": false, lookUpCredential("secret"): false, "hush0123": true} {
		w, err := hook.Open(t.Context(), pipeline.Sink{Name: "crm", To: s.URL}, func(string) string { return secret })
		if err != nil {
			t.Fatal(err)
		}
		if got := pipeline.ReadWarning(w); strings.Contains(got, "sink.crm.secret") != warns || strings.Contains(got, "hush") {
			t.Errorf("with the secret %q, the warning is %q", secret, got)
		}
		_ = w.Close()
	}
}
