package endpoints_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// TestSpeed measures the overhead of the endpoints, and the errors and pauses at each kind of change of primary, beside
// direct connections. All endpoint flags have their defaults.
//
//nolint:paralleltest // a benchmark needs the whole machine
func TestSpeed(t *testing.T) {
	if os.Getenv("XPD_BENCH") != "endpoints" {
		t.Skip("make bench-endpoints runs this test")
	}
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "5"))
	testkit.NoError(t, err)
	c, network := startInNamespaces(t)
	t.Run("overhead", c.measureOverhead)
	t.Run("pauses", func(t *testing.T) {
		writers := slices.Concat(c.startDrivers(t, pooled), []*writer{
			c.startPgx(t, primary, c.clusterDSN(t, primary, "uri")), c.startPgx(t, direct, c.clusterDSN(t, direct, "uri")),
		})
		c.measurePauses(t, "switchover", rounds, func(t *testing.T) []*writer {
			t.Helper()
			return c.runFault(t, writers, func() { c.pgctl(t, "switchover", "--yes") })
		})
		c.measurePauses(t, "crash", rounds, func(t *testing.T) []*writer {
			t.Helper()
			return c.runFault(t, writers, func() { testkit.NoError(t, c.KillPostgres(c.status.Primary)) })
		})
		c.checkNothingLost(t, writers)
	})
	c.measurePauses(t, "partition", rounds, func(t *testing.T) []*writer {
		t.Helper()
		other, _ := c.endpointsOf(c.otherNode()).Port(pooled)
		isolated := c.startPgx(t, pooled, strings.Replace(c.shopDSN(c.status.Primary, pooled), "/shop?", ","+other.Address+"/shop?", 1))
		isolated.label += " on the isolated node"
		writers := []*writer{c.startPgx(t, pooled, c.shopDSN(c.otherNode(), pooled)), c.startPgx(t, primary, c.shopDSN(c.otherNode(), primary)), isolated}
		defer func() { testkit.NoError(t, network.Heal(t.Context())) }()
		return c.runFault(t, writers, func() { testkit.NoError(t, network.Isolate(t.Context(), c.status.Primary)) })
	})
}

// runFault changes the primary under the writers. It adds a writer that uses xpd's own API, as the baseline.
func (c *cluster) runFault(t *testing.T, writers []*writer, fault func()) []*writer {
	t.Helper()
	api := &writer{label: "xpd API"}
	httpClient := &http.Client{Transport: client.NewTransport(c.Trust())}
	node := c.URLs()[slices.IndexFunc(c.Members(), func(m pgcluster.Member) bool { return m.ID == c.otherNode() })]
	runInBackground(t, func() {
		api.repeatWrite(t.Context(), func(int) error {
			body := fmt.Sprintf(`{"events":[{"id":"%s","unit":{"type":"user","id":"alice"},"type":"page_view"}]}`, uuid.New())
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, node+"/v1/events", strings.NewReader(body))
			request.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + c.Token(access.RoleAssign, access.RoleIngest)}}
			response, err := httpClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if text, _ := io.ReadAll(response.Body); response.StatusCode >= http.StatusMultipleChoices {
				return fmt.Errorf("%s: %s", response.Status, text)
			}
			return nil
		})
	})
	writers = append(slices.Clip(writers), api)
	awaitProgress(t, writers)
	for _, w := range writers {
		w.takeResults()
	}
	fault()
	c.awaitNewEpoch(t)
	awaitProgress(t, writers)
	return writers
}

func (c *cluster) measurePauses(t *testing.T, scenario string, rounds int, runRound func(*testing.T) []*writer) {
	t.Helper()
	pauses, failures := map[string][]time.Duration{}, map[string]int{}
	for range rounds {
		t.Run(scenario, func(t *testing.T) {
			began := time.Now()
			for _, w := range runRound(t) {
				failed, pause := w.takeResults()
				pauses[w.label] = append(pauses[w.label], pause.Round(time.Millisecond))
				failures[w.label] += len(failed)
			}
			c.awaitHealthy(t)
			if scenario != "switchover" { // xpd would delay a failover that closely follows another.
				<-time.After(failover.DefaultPolicy().CooldownMax + time.Second - time.Since(began))
			}
		})
	}
	for _, label := range slices.Sorted(maps.Keys(pauses)) {
		sorted := slices.Sorted(slices.Values(pauses[label]))
		t.Logf("%-10s %-32s errors %3d, pause median %v, max %v; by round %v",
			scenario, label, failures[label], sorted[len(sorted)/2], slices.Max(sorted), pauses[label])
	}
}

// measureOverhead reports the median of three interleaved pgbench runs for each path.
func (c *cluster) measureOverhead(t *testing.T) {
	execSQL(t, connect(t, c.shopDSN("n1", primary)), "CREATE TABLE visits (n int)")
	script := filepath.Join(t.TempDir(), "script.sql")
	kinds := []pgcluster.EndpointKind{direct, primary, pooled}
	for _, load := range []struct{ sql, clients string }{{"SELECT 1", "1"}, {"INSERT INTO visits VALUES (1)", "8"}} {
		testkit.NoError(t, os.WriteFile(script, []byte(load.sql), 0o600))
		rates := make(map[pgcluster.EndpointKind][]int)
		for _, kind := range slices.Repeat(kinds, 3) {
			out, err := exec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), "pgbench"),
				"-n", "-T2", "-Mextended", "-c", load.clients, "-f", script, c.clusterDSN(t, kind, "uri")).CombinedOutput()
			if err != nil {
				t.Fatalf("pgbench: %v\n%s", err, out)
			}
			rate, err := strconv.Atoi(string(regexp.MustCompile(`tps = (\d+)`).FindSubmatch(out)[1]))
			testkit.NoError(t, err)
			rates[kind] = append(rates[kind], rate)
		}
		for _, kind := range kinds {
			slices.Sort(rates[kind])
			t.Logf("%s, %s clients, %s: median %d/s of %v", load.sql, load.clients, cmp.Or(kind, "direct"), rates[kind][1], rates[kind])
		}
	}
}
