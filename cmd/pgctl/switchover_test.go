package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// scriptOperation returns a hook that advances an operation by one phase each time the state is read. After the last
// phase, the hook ends the operation with an event of the given kind for the node primary.
func scriptOperation(kind string, primary pgcluster.NodeID, phases ...failover.Phase) func(*failover.State) {
	reads := 0
	return func(s *failover.State) {
		reads++
		if reads == 1 {
			return // The first read sees the operation in its initial phase.
		}
		op := s.Op
		at := op.Steps[len(op.Steps)-1].At.Add(40 * time.Millisecond)
		if n := reads - 2; n < len(phases) {
			op.Phase = phases[n]
			op.Steps = append(slices.Clip(op.Steps), failover.PhaseTime{Phase: op.Phase, Epoch: op.Epoch, At: at})
			return
		}
		e := failover.Event{
			At: at, Epoch: op.Epoch, Kind: kind, Node: primary, From: op.From, Reason: op.Reason,
			Took: at.Sub(op.Began), Steps: op.Steps,
		}
		if kind == "aborted" {
			e.Epoch, e.Reason = s.Primary.Epoch, "the checkpoint did not end in time"
		} else {
			e.Steps = append(e.Steps, failover.PhaseTime{Phase: "open", Epoch: op.Epoch, At: at})
		}
		s.History = append(s.History, e)
		s.Op = nil
	}
}

func TestSwitchover(t *testing.T) {
	t.Parallel()
	goldens := newGoldenSet(t, "switchover")
	done := func() func(*failover.State) {
		return scriptOperation("switchover", "n2", failover.PhaseStop, failover.PhasePromote, failover.PhaseBarrier)
	}
	tests := map[string]struct {
		args   []string
		in     string
		change func(*node)
		code   int
	}{
		"confirmed": {in: "y\n", change: func(n *node) { n.advanceOperation = done() }},
		"not_asked": {
			args:   []string{"--to", "n2", "-y", "--reason", "kernel update on n1"},
			change: func(n *node) { n.advanceOperation = done() },
		},
		"declined":   {args: []string{"--to", "n3"}, in: "n\n", code: exitcode.Failed},
		"default_no": {in: "\n", code: exitcode.Failed},
		"eof":        {in: "", code: exitcode.Failed},
		"y_then_eof": {in: "y", code: exitcode.Failed}, // Input without a newline is not a confirmation.
		"is_primary": {args: []string{"--to", "n1", "-y"}, code: exitcode.Failed},
		"unknown":    {args: []string{"--to", "n9", "-y"}, code: exitcode.Failed},
		"not_streaming": {args: []string{"--to", "n3", "-y"}, code: exitcode.Failed, change: func(n *node) {
			n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
		}},
		"uncertain": {args: []string{"-y"}, code: exitcode.Failed, change: func(n *node) {
			n.overrideChange = func() error { return failover.ErrUncertain }
		}},
		"reason_too_long": {args: []string{"-y", "--reason", strings.Repeat("because", 30)}, code: exitcode.Failed},
		"aborted": {args: []string{"-y"}, code: exitcode.Failed, change: func(n *node) {
			n.advanceOperation = scriptOperation("aborted", "n2")
		}},
		"failover": {args: []string{"-y"}, code: exitcode.Failed, change: func(n *node) {
			n.advanceOperation = scriptOperation("failover", "n3", failover.PhaseStop, failover.PhaseRecruit, failover.PhasePromote, failover.PhaseBarrier)
		}},
	}
	for name, tt := range tests {
		goldens.registerCase(tt.code)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newHealthyNode(t)
			if tt.change != nil {
				tt.change(n)
			}
			args := append([]string{"switchover"}, tt.args...)
			got := pgctl(t.Context(), serveNode(t, n), strings.NewReader(tt.in), args...)
			if got.code != tt.code {
				t.Errorf("exit code = %d, want %d", got.code, tt.code)
			}
			goldens.checkCase(t, name, got, args...)
		})
	}
}

func TestSwitchover_json(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.advanceOperation = scriptOperation("switchover", "n2", failover.PhaseStop, failover.PhasePromote, failover.PhaseBarrier)
	got := pgctl(t.Context(), serveNode(t, n), nil, "switchover", "-y", "--json")
	var printed failover.Event
	if err := json.Unmarshal([]byte(got.out), &printed); err != nil || got.code != exitcode.OK {
		t.Fatalf("exit code %d, %v in %s", got.code, err, got.out)
	}
	if diff := cmp.Diff(n.state.History[0], printed); diff != "" {
		t.Errorf("switchover --json (-recorded +printed):\n%s", diff)
	}
}

// Without a Raft leader, pgctl reports that nothing was changed.
func TestSwitchover_noRaftLeader(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.overrideChange = func() error { return failover.ErrNotLeader }
	got := pgctl(t.Context(), serveNode(t, n), nil, "switchover", "-y", "--timeout", "3s")
	const want = "no Raft leader is reachable, and every change needs a leader\nNothing was changed. Run pgctl why to see which nodes are missing\n"
	if got.code != exitcode.Failed || !strings.HasSuffix(got.err, want) {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
}

func TestSwitchover_stopsWatching(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name      string
		args      []string
		interrupt bool
		want      string
	}{
		{"--timeout", []string{"--timeout", "3s"}, false, "pgctl: timed out: "},
		{"Ctrl-C", nil, true, "pgctl: interrupted: "},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			n := newHealthyNode(t)
			var reads atomic.Int32
			n.advanceOperation = func(*failover.State) { // The switchover hangs in its first phase.
				if reads.Add(1) == 3 && tt.interrupt {
					cancel()
				}
			}
			got := pgctl(ctx, serveNode(t, n), nil, append([]string{"switchover", "-y"}, tt.args...)...)
			if got.code != exitcode.Failed || !strings.Contains(got.err, "\n     0 ms  checkpoint\n"+tt.want) ||
				!strings.HasSuffix(got.err, "\nRun pgctl status to see the progress, and pgctl history to see the outcome\n") {
				t.Errorf("exit code %d, stderr:\n%s", got.code, got.err)
			}
		})
	}
}

// An interrupt at the confirmation prompt aborts the command, although the read from stdin still blocks.
func TestSwitchover_interruptedWhileAsking(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n := newHealthyNode(t)
	n.overrideChange = func() error { return errors.New("must not be asked for") }
	in, typing := io.Pipe()
	defer typing.Close()
	got := pgctl(ctx, serveNode(t, n), readerFunc(func(p []byte) (int, error) {
		cancel()
		return in.Read(p)
	}), "switchover")
	if got.code != exitcode.Failed || !strings.HasSuffix(got.err, "[y/N] \npgctl: "+command.ErrAborted.Error()+"\n") {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
}

type readerFunc func([]byte) (int, error)

func (r readerFunc) Read(p []byte) (int, error) { return r(p) }
