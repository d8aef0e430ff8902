package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// SoakOptions configures Soak. For is how long the CPUs stay saturated.
type SoakOptions struct {
	Options
	For time.Duration
}

// How often Soak checks the epoch, and how often it prints progress.
const (
	soakPollInterval     = time.Second
	soakProgressInterval = time.Minute
)

// SoakReport is the result of Soak. Loops is the number of processes that each saturated one CPU.
type SoakReport struct {
	Seconds float64 `json:"seconds"`
	Loops   int     `json:"busy_loops"`
	Epochs  uint64  `json:"new_epochs"` // spurious failovers
	Report  Report  `json:"report"`
}

// Soak saturates all CPUs while a ready cluster is under load, and counts the failovers that happen although no node
// has failed.
func Soak(ctx context.Context, c *localcluster.Cluster, o SoakOptions) (SoakReport, error) {
	out := SoakReport{Loops: runtime.NumCPU()}
	report, err := Drive(ctx, c, o.Options, func(ctx context.Context, s *Session) error {
		if err := s.Hold(ctx, warmUp); err != nil {
			return err
		}
		before, err := s.Epoch(ctx)
		if err != nil {
			return err
		}
		stop, err := startBusyLoops(out.Loops)
		if err != nil {
			return err
		}
		defer stop()
		s.Warm()
		began := time.Now()
		for lastProgress := began; time.Since(began) < o.For; {
			if err := s.Hold(ctx, min(soakPollInterval, o.For-time.Since(began))); err != nil {
				return err
			}
			now, err := s.Epoch(ctx)
			if err != nil {
				return err
			}
			if now-before != out.Epochs || time.Since(lastProgress) >= soakProgressInterval {
				lastProgress, out.Epochs = time.Now(), now-before
				s.Say("%d busy loops for %s: %d failovers", out.Loops, time.Since(began).Round(time.Second), out.Epochs)
			}
		}
		out.Seconds = time.Since(began).Seconds()
		return nil
	})
	out.Report = report
	return out, err
}

// startBusyLoops starts processes that each saturate one CPU. The returned function kills them.
func startBusyLoops(loops int) (stop func(), err error) {
	var running []*exec.Cmd
	stop = func() {
		for _, cmd := range running {
			_ = cmd.Process.Kill() // the loop never exits by itself
			_ = cmd.Wait()         // the error only reports the kill
		}
	}
	for range loops {
		cmd := exec.Command("/bin/sh", "-c", "while :; do :; done") //nolint:noctx // ended by stop
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			stop()
			return nil, fmt.Errorf("start a busy loop: %w", err)
		}
		running = append(running, cmd)
	}
	return stop, nil
}

// Err returns the violated guarantees and spurious failovers, or nil.
func (r SoakReport) Err() error {
	report := r.Report
	report.Requests.Failed = 0 // failed requests are acceptable on a saturated machine
	err := report.Err()
	if r.Epochs > 0 {
		err = errors.Join(err, fmt.Errorf("%d failovers occurred although no fault was injected", r.Epochs))
	}
	return err
}

// WriteText writes the report as human-readable text.
func (r SoakReport) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d busy loops and %g assignment requests per second for %.0f s: %d failovers\n",
		r.Loops, r.Report.Rate, r.Seconds, r.Epochs)
	r.Report.writeCounts(&b)
	r.Report.writeAudits(&b)
	r.Report.writeLatency(&b)
	_, err := io.WriteString(w, b.String())
	return err
}
