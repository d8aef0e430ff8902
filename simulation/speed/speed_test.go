package speed

import (
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/tuning/activity"
)

func TestCaller(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	paths, units, ports := map[string]int{}, map[string]bool{}, map[string]bool{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		paths[r.URL.Path]++
		if ports[r.RemoteAddr] = true; r.URL.Path == "/v1/treatments" {
			units[string(body)] = true
		}
		_, _ = io.WriteString(w, `{"treatment":"blue","exposed_at":"","accepted":0}`)
	}))
	defer server.Close()
	c := newCaller("shop", []string{server.URL}, nil, "", newPopulation(1))
	if err := c.sendN(t.Context(), Mix{New: 0.5, Exposures: 0.25}, 2000); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	if fresh, exposures := len(units), paths["/v1/exposures"]; fresh < 900 || fresh > 1150 || exposures < 400 || exposures > 600 || len(ports) > concurrency {
		t.Errorf("%d new units and %d exposures over %d connections, want about 1000 and 500 over at most %d", fresh, exposures, len(ports), concurrency)
	}
	mu.Unlock()
	samples, err := c.runOpenLoop(t.Context(), load{rate: 2000, time: 200 * time.Millisecond})
	if err != nil || len(samples) < 280 || len(samples) > 520 {
		t.Errorf("%d requests, %v; want about 400, however slow the answers", len(samples), err)
	}
	if err := c.sendN(t.Context(), Mix{Events: 1}, 1); err == nil {
		t.Error("an event that was not accepted counts as answered")
	}
}

func TestTailOf(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	at := time.UnixMilli
	samples := slices.Repeat([]sample{{due: at(0), sent: at(0), answered: at(1), timing: dbtrace.Timing{}.String()}}, 999)
	// The slow request is in PostgreSQL from 8 ms to 28 ms.
	told := dbtrace.Timing{Queue: 4 * ms, Connection: ms, Database: 20 * ms, After: ms, Total: 27 * ms}
	samples = append(samples, sample{due: at(0), sent: at(1), answered: at(30), timing: told.String()}, sample{answered: at(99)})
	got, err := analyzeTail(samples, []activitySample{
		{at(7), []activity.Part{activity.Locks}},
		{at(10), nil},
		{at(14), []activity.Part{activity.Insert, activity.Flush}},
		{at(20), []activity.Part{activity.Flush}},
		{at(27), []activity.Part{activity.Standby}},
		{at(29), []activity.Part{activity.Locks}},
	})
	if err != nil {
		t.Fatal(err)
	}
	m := simulation.Millis(ms)
	want := []Slow{{Took: 30 * m, Turn: 4 * m, Parts: map[activity.Part]simulation.Millis{
		activity.Connection: m, activity.Processor: 5 * m, activity.Network: 2 * m, activity.Insert: 2 * m, activity.Flush: 8 * m, activity.Standby: 8 * m,
	}}}
	if diff := cmp.Diff(want, got.Slowest); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseStat(t *testing.T) {
	t.Parallel()
	seconds, resident := parseStat("7 (a) b) S 1 7 7 0 -1 4194560 9 9 0 0 100 20 3 2 20 0 9 0 555 9999 10 184467")
	if seconds < 1.249 || seconds > 1.251 || resident != 10*int64(os.Getpagesize()) {
		t.Errorf("%g s and %d bytes, want 1.25 s and ten pages", seconds, resident)
	}
}

func TestWriteSVG(t *testing.T) {
	t.Parallel()
	const name = "<this> & that"
	r := Report{Curves: []Curve{{Name: name, Points: []Point{{Rate: firstRate}, {4 * firstRate, simulation.Latency{P99: simulation.Millis(time.Hour)}}}}, {Name: "too slow"}}}
	var svg strings.Builder
	if err := r.WriteSVG(&svg); err != nil {
		t.Fatal(err)
	}
	var drawn struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(svg.String()), &drawn); err != nil || !strings.Contains(strings.Join(drawn.Texts, "|"), name) {
		t.Errorf("texts %q, %v; want %q among them", drawn.Texts, err, name)
	}
	if corners := `points="60,380 570,60"`; !strings.Contains(svg.String(), corners) {
		t.Errorf("no line from corner to corner in\n%s", svg.String())
	}
}
