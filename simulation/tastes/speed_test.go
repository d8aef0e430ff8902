package tastes_test

import (
	"cmp"
	"context"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/recommend"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

const (
	rate         = 300 // requests per second
	requestCount = 3000
)

func readIntEnv(t *testing.T, name, otherwise string) int {
	t.Helper()
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), otherwise))
	testkit.NoError(t, err)
	return n
}

// measureLatency sends requests at a fixed rate without waiting for responses (an open loop), and logs the latency
// percentiles.
func measureLatency(b *bed, what string, ask func(i int) (stale bool, err error)) {
	t := b.t
	t.Helper()
	worked := func() float64 { return b.readMetric(t.Context(), b.Members()[1].ID, "process_cpu_seconds_total") }
	before := worked()
	took, stale := make([]time.Duration, requestCount), make([]bool, requestCount)
	var requests sync.WaitGroup
	began := time.Now()
	for i := range requestCount {
		<-time.After(time.Until(began.Add(time.Duration(i) * time.Second / rate)))
		sent := time.Now()
		requests.Go(func() {
			var err error
			if stale[i], err = ask(i); err != nil {
				t.Error(err)
			}
			took[i] = time.Since(sent)
		})
	}
	requests.Wait()
	slices.Sort(took)
	ms := func(share float64) float64 { return took[int(share*requestCount)].Seconds() * 1000 }
	t.Logf("%-48s p50 %5.2f ms  p99 %5.2f ms  p99.9 %6.2f ms  xpd's processor %.2f ms  stale %d",
		what, ms(0.5), ms(0.99), ms(0.999), (worked()-before)*1000/requestCount, len(slices.DeleteFunc(stale, func(s bool) bool { return !s })))
}

// readMetric returns the value of a node's metric, or 0 if the metric is missing.
func (b *bed) readMetric(ctx context.Context, id pgcluster.NodeID, name string) (value float64) {
	_, figures := b.Get(ctx, id, "/metrics")
	if found := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(figures); found != nil {
		value, _ = strconv.ParseFloat(found[1], 64)
	}
	return value
}

// readResidentMemory returns the resident memory of the primary's xpd.
func (b *bed) readResidentMemory(ctx context.Context) int64 {
	primary, _ := b.Primary(ctx)
	return int64(b.readMetric(ctx, primary, "process_resident_memory_bytes"))
}

func TestSpeed(t *testing.T) { //nolint:paralleltest // a benchmark needs the whole machine
	if os.Getenv("XPD_BENCH") != "recommend" {
		t.Skip("make bench-recommend runs this test")
	}
	b, ctx := startCluster(t), t.Context()
	const perShelf = 500
	shop := tastes.Shop{Seed: 1, Customers: readIntEnv(t, "UNITS", "100000"), Shelves: max(2, readIntEnv(t, "ITEMS", "20000")/perShelf), PerShelf: perShelf}
	testkit.NoError(t, shop.Load(ctx, b.service))
	t.Log("xpd before any training:", words.Size(b.readResidentMemory(ctx)))
	for _, name := range tastes.Models() {
		var most int64
		var watching sync.WaitGroup
		during, stop := context.WithCancel(ctx)
		watching.Go(func() {
			poll.Every(during, time.Second, 0, func(ctx context.Context) { most = max(most, b.readResidentMemory(ctx)) })
		})
		m, err := tastes.Train(ctx, b.service, name, client.ModelSettings{})
		stop()
		watching.Wait()
		testkit.NoError(t, err)
		v := m.Serving
		t.Logf("%s: %d people, %d items, %.1f s, xpd at most %s; %s", name, v.People, v.Items, v.Seconds, words.Size(most), recommend.SayCheck(*v))
	}
	node, err := b.NodeClient(b.Members()[1].ID)
	testkit.NoError(t, err)
	measureLatency(b, "an empty request", func(int) (bool, error) { return false, node.Ping(ctx) })
	for no, name := range tastes.Models() {
		ask := func(customer int) (bool, error) {
			answer, err := node.Models().Recommend(ctx, client.RecommendQuery{Unit: client.Unit{Type: "user", ID: "c" + strconv.Itoa(customer%shop.Customers)}, Model: name})
			return answer.Stale, err
		}
		measureLatency(b, name+", a unit's first request", func(i int) (bool, error) { return ask(no*requestCount + i) })
		measureLatency(b, name+", of 300 units that go on asking", func(i int) (bool, error) { return ask(no*requestCount + i%300) })
	}
}
