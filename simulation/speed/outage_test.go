package speed

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestOutage measures the requests to the primary's node before, while and after both standbys hang. make bench-outage runs it.
func TestOutage(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_BENCH") != "outage" {
		t.Skip("make bench-outage runs this test")
	}
	const before, outage, after, period, rate = 10 * time.Second, time.Minute, 20 * time.Second, 5 * time.Second, 200
	dir, err := faulttest.MakeDir("")
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, os.RemoveAll(dir)) })
	c := openScaleCluster(t, filepath.Join(dir, "cluster"), clustertest.Program(t, "xpd"), 0)
	primary, err := c.Cluster.Primary(t.Context())
	testkit.NoError(t, err)

	var mu sync.Mutex
	var requests sync.WaitGroup
	samples, failures := map[int][]sample{}, map[int]int{} // by period
	var target *server
	for i, m := range c.Cluster.Members() {
		if m.ID == primary {
			target = c.xpd.servers[i]
			continue
		}
		requests.Go(func() {
			<-time.After(before)
			resume, err := localcluster.HangNode(c.Cluster, m.ID)
			if err != nil {
				t.Error(err)
				return
			}
			<-time.After(outage)
			resume()
		})
	}
	began := time.Now()
	for at := time.Duration(0); at < before+outage+after; at += time.Second / rate {
		<-time.After(time.Until(began.Add(at)))
		requests.Go(func() {
			s := sample{due: time.Now()}
			r, answered := c.xpd.population.nextRequest(Mix{New: 0.5})
			_, err := target.send(t.Context(), r)
			s.answered = time.Now()
			mu.Lock()
			defer mu.Unlock()
			samples[int(at/period)] = append(samples[int(at/period)], s)
			if err != nil {
				failures[int(at/period)]++
			} else {
				answered()
			}
		})
	}
	requests.Wait()
	for at := time.Duration(0); at < before+outage+after; at += period {
		l := summarise(samples[int(at/period)])
		t.Logf("sent from %v of the outage: p50 %v, p99 %v, %d of %d failed",
			at-before, time.Duration(l.P50).Round(100*time.Microsecond), time.Duration(l.P99).Round(100*time.Microsecond), failures[int(at/period)], len(samples[int(at/period)]))
	}
}
