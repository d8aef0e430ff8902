package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// leaseEndingWriter ends an SDK lease as soon as a command reports that it is waiting.
type leaseEndingWriter struct {
	s      realShop
	id     string
	output *strings.Builder
}

func (w leaseEndingWriter) Write(p []byte) (int, error) {
	if w.output.Len() == 0 {
		w.s.xpd("lease delete web-7 --dry-run", "would delete the lease "+w.id)
		w.s.xpd("lease", "web-7", w.id)
		w.s.xpd("lease end web-7", "deleted lease "+w.id)
	}
	return w.output.Write(p)
}

func TestLease(t *testing.T) {
	t.Parallel()
	const id = "7d444840-9dc0-11d1-b245-5ffdce74fad2"
	s := newRealShop(t)
	s.xpd("lease", "no process has a lease")
	s.send("PUT /v1/leases/web-7", `{}`, http.StatusUnprocessableEntity, "UUID")
	s.send("PUT /v1/leases/"+id, `{"form": 1, "name": "web-7", "seconds": 86400, "no": 1}`, http.StatusUnprocessableEntity, "seconds")
	s.send("PUT /v1/leases/"+id, `{"form": 1, "name": "web-7", "seconds": 3600, "no": 1}`, http.StatusOK, `"*":0`)
	s.send("POST /v1/experiments", twoTreatments("button", `"slots": [{"from": 0, "to": 10000}],`), http.StatusCreated)
	var said strings.Builder
	if err := run(t.Context(), []string{"experiment", "start", "button", "--timeout", "5m", "--server", s.URL}, command.Streams{In: nil, Out: io.Discard, Err: leaseEndingWriter{s, id, &said}}); err != nil {
		t.Error(err)
	}
	s.wantContains("xpd experiment start", said.String(), []string{"the change must wait for the SDK leases of web-7"})
	if err := run(t.Context(), []string{"lease", "end", id, "--server", s.URL}, command.Streams{In: nil, Out: io.Discard, Err: io.Discard}); err == nil || !strings.Contains(err.Error(), "no lease has") {
		t.Errorf("ending it again: %v", err)
	}

	decision := func(id, given string) string {
		return `{"unit": {"type": "user", "id": "` + id + `"}, "at": "2026-05-04T03:02:01Z", "treatments": [{"experiment": "button", ` + given + `}]}`
	}
	s.send("POST /v1/decisions", `{"decisions": [`+strings.Join([]string{
		decision("ann", `"run": 1, "version": 2, "treatment": "blue"`), decision("ann", `"run": 1, "version": 2, "treatment": "blue"`),
		decision("null", `"run": 1, "version": 2, "treatment": "blue"`), decision("bob", `"run": 2, "version": 2, "treatment": "blue"`),
		decision("bob", `"run": 1, "version": 9, "treatment": "blue"`), decision("bob", `"run": 1, "version": 2, "treatment": "red"`),
	}, ",")+`]}`, http.StatusOK, `"stored":1,"present":1,"conflicts":0`, "unit.id", "no run 2", "no version 9", "has no treatment")
}
