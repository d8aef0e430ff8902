package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/watch"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// statusOf returns the status that pgctl would receive from n.
func statusOf(n *node) client.Cluster {
	return client.Cluster{
		Status: failover.Explain(n.state, n.view, failover.DefaultPolicy()), Leader: n.leader, SeenBy: n.self, Confirmed: n.leader != "",
		Findings: n.findings(),
	}
}

// scriptPolls returns a source that gives one of the answers to each poll, in order. A nil answer blocks until the
// watch ends, as does any poll after the last answer.
func scriptPolls(answers ...func() (watch.Snapshot, error)) watch.Source {
	i := 0
	return func(ctx context.Context, _ client.Cluster) (watch.Snapshot, error) {
		i++
		if i > len(answers) || answers[i-1] == nil {
			<-ctx.Done()
			return watch.Snapshot{}, ctx.Err()
		}
		return answers[i-1]()
	}
}

func respondWith(c client.Cluster, events ...failover.Event) func() (watch.Snapshot, error) {
	return func() (watch.Snapshot, error) { return watch.Snapshot{Cluster: c, Events: events}, nil }
}

func failPoll() (watch.Snapshot, error) {
	return watch.Snapshot{}, errors.New("no xpd answered at http://n1:8300: refused\nStart xpd there")
}

// recordFrames runs watch mode for d in a terminal of a fixed size, and returns the frames that were drawn.
func recordFrames(t *testing.T, d time.Duration, columns, lines int, poll watch.Source) []string {
	t.Helper()
	var out strings.Builder
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	w := &watch.Watcher{Poll: poll, Every: time.Second, View: &watch.ScreenView{
		Screen:  display.Screen{W: &out, Size: func() (int, int) { return columns, lines }},
		Servers: []string{"http://n1:8300"}, Every: time.Second, Paint: func(text string, _ int) string { return text },
	}}
	if _, err := w.Run(ctx); err != nil {
		t.Fatal(err)
	}
	drawn := strings.NewReplacer(display.EscClearLine, "", display.EscClearBelow, "", "\r\n", "\n").Replace(out.String())
	return strings.Split(drawn, display.EscHome)[1:]
}

func TestWatch_screen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ok := statusOf(newHealthyNode(t))
		got := recordFrames(t, 1500*time.Millisecond, 80, 40, scriptPolls(respondWith(ok, sampleHistory()[4]), nil))
		checkGolden(t, "watch_screen.txt", got[len(got)-1]+"\n")
		if !strings.Contains(got[0], "ok: writes are open") {
			t.Errorf("the first response was not drawn immediately:\n%s", got[0])
		}
	})
}

// A node that hangs must not freeze the view.
func TestWatch_warnsWhenNoNodeResponds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		got := recordFrames(t, 4500*time.Millisecond, 80, 40, scriptPolls(respondWith(statusOf(newHealthyNode(t))), nil))
		checkGolden(t, "watch_no_answer.txt", got[len(got)-1]+"\n")
		for _, frame := range got {
			if at := len(got) / 2; frame == got[at] && strings.Contains(frame, "NO RESPONSE") {
				t.Errorf("the warning appears after only two seconds:\n%s", frame)
			}
		}
	})
}

func TestWatch_noNodeEverResponds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		got := recordFrames(t, 500*time.Millisecond, 80, 40, scriptPolls(failPoll))
		checkGolden(t, "watch_never_answered.txt", got[len(got)-1]+"\n")
	})
}

func TestWatch_fitsTheTerminal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, frame := range recordFrames(t, time.Second, 30, 7, scriptPolls(respondWith(statusOf(newHealthyNode(t)), sampleHistory()...))) {
			all := strings.Split(frame, "\n")
			if len(all) != 7 || !strings.HasPrefix(all[6], "… ") {
				t.Errorf("%d lines, the last %q; want 7 lines and the number of omitted lines", len(all), all[len(all)-1])
			}
			for _, l := range all {
				if n := len([]rune(l)); n > 30 {
					t.Errorf("%d columns, at most 30: %s", n, l)
				}
			}
		}
	})
}

// During an operation, watch mode polls more often and updates the elapsed time of the current phase.
func TestWatch_operation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newHealthyNode(t)
		situations["failover_promotes"].change(n)
		at := n.state.Op.Began
		n.state.Op.Steps = []failover.PhaseTime{{Phase: "recruit", Epoch: 5, At: at}, {Phase: "promote", Epoch: 5, At: at.Add(113 * time.Millisecond)}}
		during := statusOf(n)
		calls := 0
		got := recordFrames(t, 1050*time.Millisecond, 80, 40, func(context.Context, client.Cluster) (watch.Snapshot, error) {
			calls++
			return watch.Snapshot{Cluster: during}, nil
		})
		if calls != 11 {
			t.Errorf("%d polls in a second, want 11: the first and one every 100 ms", calls)
		}
		checkGolden(t, "watch_operation.txt", got[len(got)-1]+"\n")
	})
}

func TestWatch_quits(t *testing.T) {
	t.Parallel()
	for _, key := range []byte{'q', 'Q', 3} {
		synctest.Test(t, func(t *testing.T) {
			keys := make(chan byte, 2)
			keys <- 'x'
			keys <- key
			w := &watch.Watcher{Poll: scriptPolls(nil), Every: time.Second, Keys: keys, View: &watch.LinesView{W: brokenWriter{}}}
			if _, err := w.Run(t.Context()); err != nil {
				t.Errorf("run() = %v", err)
			}
		})
	}
}

// After stdin is closed, watch mode continues at its normal interval and does not busy-loop.
func TestWatch_continuesWithoutKeyboard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		keys := make(chan byte)
		close(keys)
		var out strings.Builder
		ok := respondWith(statusOf(newHealthyNode(t)))
		w := &watch.Watcher{Poll: scriptPolls(ok, ok, ok, nil), Every: time.Second, Keys: keys, View: &watch.LinesView{W: &out}}
		if _, err := w.Run(ctx); err != nil || strings.Count(out.String(), "\n") != 3 {
			t.Errorf("run() = %v, %d lines, want 3", err, strings.Count(out.String(), "\n"))
		}
	})
}

func TestWatch_outputFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &watch.Watcher{Poll: scriptPolls(respondWith(statusOf(newHealthyNode(t)))), Every: time.Second, View: &watch.LinesView{W: brokenWriter{}}}
		if _, err := w.Run(t.Context()); !errors.Is(err, errBroken) {
			t.Errorf("run() = %v, want %v", err, errBroken)
		}
	})
}

// respondWithFailover returns a poll response that shows a failover in its nth phase.
func respondWithFailover(t *testing.T, n int) func() (watch.Snapshot, error) {
	t.Helper()
	during := newHealthyNode(t)
	situations["failover_promotes"].change(during)
	for i, ph := range []failover.Phase{failover.PhaseRecruit, failover.PhasePromote, failover.PhaseBarrier}[:n] {
		op := during.state.Op
		op.Phase = ph
		op.Steps = append(op.Steps, failover.PhaseTime{Phase: ph, Epoch: 5, At: op.Began.Add(time.Duration(113*i) * time.Millisecond)})
	}
	during.editReport("n3", func(r *pgcluster.Report) { r.Followed = uint64(n) })
	if n == 1 {
		during.editReport("n2", func(r *pgcluster.Report) { r.Role = pgcluster.RoleStandby })
	}
	return respondWith(statusOf(during))
}

// Without cursor control, a new block is printed only when the status changes. WAL positions and ages always change, so
// they are ignored.
func TestWatch_blocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		later := newHealthyNode(t)
		later.editReport("n1", func(r *pgcluster.Report) { r.Position.LSN += 4096; r.LastError = "has lasted 3.1s" })
		still := newHealthyNode(t)
		still.editReport("n1", func(r *pgcluster.Report) { r.Position.LSN += 8192; r.LastError = "has lasted 4.1s" })
		lost := newHealthyNode(t)
		situations["standby_lost"].change(lost)
		var out strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		w := &watch.Watcher{Every: time.Second, View: &watch.BlocksView{W: &out}, Poll: scriptPolls(
			respondWith(statusOf(newHealthyNode(t))), respondWith(statusOf(newHealthyNode(t))), respondWith(statusOf(later)), respondWith(statusOf(still)), respondWith(statusOf(lost)),
			failPoll, failPoll, failPoll, failPoll, respondWith(statusOf(lost)),
			respondWithFailover(t, 1), respondWithFailover(t, 1), respondWithFailover(t, 2), respondWithFailover(t, 3), respondWith(statusOf(newHealthyNode(t))), nil,
		)}
		if _, err := w.Run(ctx); err != nil {
			t.Fatal(err)
		}
		checkGolden(t, "watch_blocks.txt", out.String())
	})
}

func TestWatch_json(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		w := &watch.Watcher{Every: time.Second, View: &watch.LinesView{W: &out}, Poll: scriptPolls(respondWith(statusOf(newHealthyNode(t))), failPoll, respondWith(statusOf(newHealthyNode(t))))}
		if _, err := w.Run(ctx); err != nil {
			t.Fatal(err)
		}
		var levels []string
		for l := range strings.Lines(out.String()) {
			var o struct {
				At    time.Time      `json:"at"`
				Level failover.Level `json:"level"`
				Nodes []any          `json:"nodes"`
				Error string         `json:"error"`
			}
			if err := json.Unmarshal([]byte(l), &o); err != nil || o.At.IsZero() || (o.Error == "") != (len(o.Nodes) == 3) {
				t.Errorf("%v in %s", err, l)
			}
			levels = append(levels, string(o.Level))
		}
		if got := strings.Join(levels, ","); got != "ok,,ok" {
			t.Errorf("levels %q, want ok, none, ok", got)
		}
	})
}
