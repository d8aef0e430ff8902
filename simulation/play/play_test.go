package play_test

import (
	"flag"
	"net/http"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/play"
)

var (
	seed     = flag.Uint64("seed", 1, "of the world")
	people   = flag.Int("people", 300, "how many there are")
	duration = flag.Duration("duration", 8*time.Second, "how long they come")
)

// Three API servers that share one PostgreSQL, without a cluster, violate no invariant.
func TestRun(t *testing.T) {
	t.Parallel()
	pool := apitest.NewDB(t)
	hc := &http.Client{Transport: client.NewTransport(nil)}
	t.Cleanup(hc.CloseIdleConnections)
	s := play.Service{
		URLs: []string{apitest.Serve(t, pool).URL, apitest.Serve(t, pool).URL, apitest.Serve(t, pool).URL},
		Client: func(urls []string) (*client.Client, error) {
			return client.NewWith(urls, client.Options{HTTP: hc, Exposures: -1})
		},
	}
	r, err := play.Run(t.Context(), s, play.Options{Seed: *seed, People: *people, Duration: *duration, Progress: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.WriteText(t.Output()); err != nil {
		t.Error(err)
	}
	if err := r.Err(); err != nil {
		t.Error(err)
	}
	if r.Visits != 2**people || r.Assignments < *people || len(r.Checked) < 14 {
		t.Errorf("too little activity: %d visits, %d assignments, checked %v", r.Visits, r.Assignments, r.Checked)
	}
}
