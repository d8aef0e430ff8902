package speed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// sessionRate is the sessions per second in the peak hour of a day with 5 million sessions.
const sessionRate = 170

// sendSession gets the treatments of a new user, and sends the exposures and ten events. It returns when the treatments arrived.
func sendSession(ctx context.Context, s *server) (answered time.Time, err error) {
	unit := `"unit":{"type":"user","id":"` + uuid.NewString() + `"}`
	var response struct {
		Treatments []struct{ Experiment, Treatment string }
	}
	_, err = s.sendAndDecode(ctx, request{"/v1/treatments", `{` + unit + `}`, `"treatments"`}, &response)
	if answered = time.Now(); err != nil {
		return answered, err
	}
	var enrolled []string
	for _, t := range response.Treatments {
		if t.Treatment != "" {
			enrolled = append(enrolled, t.Experiment)
		}
	}
	if keys, _ := json.Marshal(enrolled); len(enrolled) > 0 {
		if _, err := s.send(ctx, request{"/v1/exposures", fmt.Sprintf(`{%s,"experiments":%s}`, unit, keys), `"exposed_at"`}); err != nil {
			return answered, err
		}
	}
	events, device := make([]string, 10), devices[rand.IntN(len(devices))]
	for i := range events {
		id, fields := uuid.Must(uuid.NewV7()), `"type":"add_to_cart"`
		switch r := rand.Float64(); {
		case r < 0.01:
			fields = fmt.Sprintf(`"type":"purchase","items_total":%.0f,"currency":"EUR","order_id":"%s"`, 500+r*1e6, id)
		case r >= 0.1:
			fields = fmt.Sprintf(`"type":"page_view","value":%.0f`, 100+r*900)
		}
		events[i] = fmt.Sprintf(`{"id":"%s",%s,%s,"properties":{"device":"%s"}}`, id, unit, fields, device)
	}
	_, err = s.send(ctx, request{"/v1/events", `{"events":[` + strings.Join(events, ",") + `]}`, `"accepted":10`})
	return answered, err
}

// sendSessions starts sessions at random times, until limit has passed or stop is closed. It returns the timings of the treatments.
func (b *reportBench) sendSessions(limit time.Duration, stop <-chan struct{}) (samples []sample, err error) {
	c := newCaller("xpd", b.cluster.URLs(), nil, "", nil)
	defer c.close()
	clock, err := newPreciseTimer()
	if err != nil {
		return nil, err
	}
	defer clock.file.Close()
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(b.t.Context())
	g.SetLimit(maxInFlight)
	due := time.Now()
	for n, end := 0, due.Add(limit); due.Before(end) && ctx.Err() == nil && err == nil; n++ {
		select {
		case <-stop:
			end = due
		default:
		}
		due = due.Add(time.Duration(rand.ExpFloat64() / b.rate * float64(time.Second)))
		err = clock.sleepUntil(due)
		s := sample{due: due}
		g.Go(func() (err error) {
			s.answered, err = sendSession(ctx, c.servers[n%len(c.servers)])
			mu.Lock()
			defer mu.Unlock()
			samples = append(samples, s)
			return err
		})
	}
	err = errors.Join(err, g.Wait())
	return samples, err
}

func (b *reportBench) sendSessionsFor(d time.Duration) []sample {
	samples, err := b.sendSessions(d, nil)
	testkit.NoError(b.t, err)
	return samples
}

// sendSessionsDuring sends sessions while work runs, but for no longer than limit.
func (b *reportBench) sendSessionsDuring(limit time.Duration, work func()) (samples []sample) {
	var g errgroup.Group
	stop := make(chan struct{})
	g.Go(func() (err error) {
		samples, err = b.sendSessions(limit, stop)
		return err
	})
	seconds := measureSeconds(work)
	close(stop)
	testkit.NoError(b.t, g.Wait())
	b.logf("%.0f s, of which %.0f s under load: p99 %.1f ms", seconds, min(seconds, limit.Seconds()), p99(samples))
	return samples
}

// p99 returns the 99th percentile in milliseconds.
func p99(samples []sample) float64 { return time.Duration(summarise(samples).P99).Seconds() * 1000 }

// setChangeLog applies ENABLE or DISABLE to the triggers of the change log.
func (b *reportBench) setChangeLog(action string) {
	b.exec(`DO $$ DECLARE t record; BEGIN
    FOR t IN SELECT tgrelid::regclass AS rel, tgname FROM pg_trigger WHERE tgfoid = 'log_change'::regproc LOOP
        EXECUTE format('ALTER TABLE %s ` + action + ` TRIGGER %I', t.rel, t.tgname);
        COMMIT;
    END LOOP;
END $$`)
}

// setReporting turns the engines and the change log on or off, suspends the refresh, and warms the nodes up. PostgreSQL keeps
// running. A node without an engine deletes its copy, so turning reporting on takes as long as a rebuild.
func (b *reportBench) setReporting(isOn bool) {
	program, action := "off", "DISABLE"
	if isOn {
		program, action = b.program, "ENABLE"
	}
	b.sampleMemory()
	b.suspendRefresh()
	b.setChangeLog(action)
	if os.Getenv("XPD_REPORT_ENGINE") != program {
		b.t.Setenv("XPD_REPORT_ENGINE", program)
		for _, m := range b.cluster.Members() {
			testkit.NoError(b.t, b.cluster.RestartXPD(b.t.Context(), m.ID))
			testkit.NoError(b.t, b.cluster.WaitReady(b.t.Context()))
		}
	}
	if isOn {
		b.awaitEngines()
	}
	b.sendSessionsFor(2 * time.Second)
}

// measureLatencies runs the parts that compare the p99 of treatments. Half of the baseline comes first and half comes last, so
// that the growth of the tables favors neither side.
func (b *reportBench) measureLatencies() {
	if !b.isSelected("live-rebuild") && !b.isSelected("live") && !b.isSelected("import") {
		return
	}
	var baseline, rebuilding, live, importing []sample
	measureBaseline := func() {
		b.setReporting(false)
		samples := b.sendSessionsFor(min(b.each, 45*time.Second))
		if b.pinResults() {
			b.t.Error("xpd has computed a large report during the baseline")
		}
		b.logf("Without reporting: p99 %.1f ms", p99(samples))
		baseline = append(baseline, samples...)
	}
	measureBaseline()
	b.setReporting(true)
	b.runPart("live-rebuild", func() { rebuilding = b.sendSessionsDuring(time.Minute, b.rebuildCopies) })
	b.runPart("live", func() {
		b.resumeRefresh()
		live = b.sendSessionsDuring(b.each, b.measureAge)
	})
	b.runPart("import", func() {
		b.suspendRefresh()
		key, archive := b.startImportedExperiment()
		defer archive()
		b.importAssignments(key, 4*b.units)
		importing = b.sendSessionsDuring(time.Minute, func() {
			if _, exposed := b.timeReport(key, ""); exposed != int64(4*b.units) {
				b.t.Errorf("the report has %d of the %d imported units", exposed, 4*b.units)
			}
		})
	})
	measureBaseline()
	add := func(name string, samples []sample, limit float64) {
		if len(samples) > 0 {
			b.addRatio("p99 of treatments "+name, "%.1f ms", p99(samples), p99(baseline), limit)
		}
	}
	add("with reporting, against without", live, 1.3)
	add("during a rebuild", rebuilding, 1.8)
	add("after an import, until its report", importing, 1.8)
}

// measureAge reads each result every two seconds. A result counts as shown until its successor is read, so the age is an upper bound.
func (b *reportBench) measureAge() {
	var oldest time.Duration
	watermarks, end, n := map[string]time.Time{}, time.Now().Add(b.each), 0
	testkit.NoError(b.t, poll.Until(b.t.Context(), 200*time.Millisecond, func(ctx context.Context) (bool, error) {
		key := reportKeys[n%len(reportKeys)]
		r, err := b.fetchReport(ctx, key, "")
		if n++; n <= len(reportKeys) {
			watermarks[key] = r.Watermark
		}
		oldest, watermarks[key] = max(oldest, time.Since(watermarks[key])), r.Watermark
		return time.Now().After(end), err
	}))
	b.addLimit(fmt.Sprintf("oldest result in %s at %d sessions/s", b.each, sessionRate), "%.0f s", oldest.Seconds(), 60)
}

// writeCost holds the measurements of all rounds with reporting, or of all rounds without reporting.
type writeCost struct {
	samples         []sample
	wal, walRecords float64 // kilobytes with and without the full-page images
	throughputs     []float64
}

// measureCost compares rounds in the order off, on, on, off, which cancels a steady drift. Each round starts with a checkpoint, so
// all rounds write equally many full-page images. These images dilute the cost of reporting, so a second result omits them.
func (b *reportBench) measureCost() {
	const positionSQL = `pg_current_wal_flush_lsn() - '0/0'`
	const recordsSQL = `SELECT sum(record_size) FROM pg_get_wal_stats('0/0'::pg_lsn + $1::numeric, '0/0'::pg_lsn + $2::numeric)`
	b.exec(`CREATE EXTENSION IF NOT EXISTS pg_walinspect`)
	var on, off writeCost
	for _, cost := range []*writeCost{&off, &on, &on, &off} {
		if b.setReporting(cost == &on); cost == &on {
			b.resumeRefresh()
		}
		b.checkpoint()
		from := b.queryNumber(positionSQL)
		cost.samples = append(cost.samples, b.sendSessionsFor(min(b.each, 30*time.Second))...)
		to := b.queryNumber(positionSQL)
		cost.wal, cost.walRecords = cost.wal+(to-from)/1000, cost.walRecords+b.queryNumber(recordsSQL, from, to)/1000

		users := newPopulation(rand.Uint64())
		users.mayBeUnenrolled = true
		rate, err := newCaller("xpd", b.cluster.URLs(), nil, "", users).measureThroughput(b.t.Context(), Mix{New: 1}, min(b.each, 10*time.Second))
		testkit.NoError(b.t, err)
		cost.throughputs = append(cost.throughputs, rate)
	}
	b.logf("New units per second: %.0f with reporting, %.0f without", on.throughputs, off.throughputs)
	onSessions, offSessions := float64(len(on.samples)), float64(len(off.samples))
	b.addRatio("p99 of treatments after a checkpoint", "%.1f ms", p99(on.samples), p99(off.samples), 1.3)
	b.addRatio("WAL per session after a checkpoint", "%.1f kB", on.wal/onSessions, off.wal/offSessions, 1.1)
	b.addRatio("WAL per session without full-page images", "%.2f kB", on.walRecords/onSessions, off.walRecords/offSessions, 1.1)
	with, without := (on.throughputs[0]+on.throughputs[1])/2, (off.throughputs[0]+off.throughputs[1])/2
	b.addRow("peak throughput of new units", fmt.Sprintf("%.0f/s", with), fmt.Sprintf("%.0f/s", without), fmt.Sprintf("%.2f", with/without),
		describeGoal("≥ 0.9", with/without >= 0.9))
}
