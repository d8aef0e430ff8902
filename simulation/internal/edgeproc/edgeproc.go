// Package edgeproc runs xpd edge as a child process, for simulations, benchmarks and tests.
package edgeproc

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
)

const pollInterval = 20 * time.Millisecond

// Options configures an edge.
type Options struct {
	Program           string   // the xpd binary
	Servers           []string // the URLs of the nodes
	CAFile, TokenFile string   // "" for a cluster without TLS and tokens
	Dir               string
	Flags             []string  // further flags of xpd edge
	Log               io.Writer // receives the edge's log; may be nil
}

// Process is a running edge on a free loopback port.
type Process struct {
	URL  string
	HTTP *http.Client // for requests to the edge

	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the result of the process; set before exited is closed
}

// Start starts an edge, and returns once the edge listens. The caller must call Stop or Kill.
func Start(ctx context.Context, o Options) (*Process, error) {
	args := []string{
		"edge", "--listen=127.0.0.1:0", "--dir=" + o.Dir, "--server=" + strings.Join(o.Servers, ","), "--ca=" + o.CAFile, "--token-file=" + o.TokenFile,
	}
	cmd := exec.CommandContext(context.WithoutCancel(ctx), o.Program, append(args, o.Flags...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start an edge: %w", err)
	}
	transport := client.NewTransport(nil)
	transport.DialContext = nil // On a saturated machine, the client's short dial timeout would make a live edge look dead.
	p := &Process{HTTP: &http.Client{Transport: transport}, cmd: cmd, exited: make(chan struct{})}
	listening := make(chan string, 1)
	go func() {
		defer close(p.exited)
		lastLine := copyLog(o.Log, log, listening)
		if err := cmd.Wait(); err != nil {
			p.err = fmt.Errorf("the edge has exited: %w: %s", err, lastLine)
		}
	}()
	select {
	case address := <-listening:
		p.URL = "http://" + address
		return p, nil
	case <-p.exited:
		return nil, errors.Join(errors.New("the edge did not start"), p.err)
	case <-ctx.Done():
		p.Kill()
		return nil, ctx.Err()
	}
}

// copyLog copies an edge's log to w, and returns the last line. It sends the first address in the log to listening.
func copyLog(w io.Writer, log io.Reader, listening chan<- string) (lastLine string) {
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if lastLine = lines.Text(); w != nil {
			fmt.Fprintln(w, lastLine)
		}
		var entry struct {
			Message string `json:"msg"`
			Address string `json:"address"`
		}
		if listening != nil && json.Unmarshal(lines.Bytes(), &entry) == nil && entry.Message == "listening" {
			listening <- entry.Address
			listening = nil
		}
	}
	return lastLine
}

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal to the process.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Kill ends the process with SIGKILL, and waits until it has exited.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // It fails only if the process has already exited.
	<-p.exited
	p.HTTP.CloseIdleConnections()
}

// Stop shuts the edge down gracefully, or kills it when ctx ends.
func (p *Process) Stop(ctx context.Context) error {
	p.HTTP.CloseIdleConnections()
	_ = p.Signal(syscall.SIGTERM) // It fails only if the process has already exited.
	defer context.AfterFunc(ctx, p.Kill)()
	<-p.exited
	return p.err
}

// Status is the response of an edge's GET /status.
type Status struct {
	Online          bool      `json:"online"`
	Leased          bool      `json:"leased"`
	DefinitionsAge  float64   `json:"definitions_age_seconds"`
	AllLayersLocal  bool      `json:"all_layers_local"`
	StoredUntil     time.Time `json:"assignments_stored_until"`
	EvaluatedByEdge uint64    `json:"evaluated_by_edge"`
	EvaluatedByNode uint64    `json:"evaluated_by_node"`
	Assignments     int       `json:"spooled_assignments"`
	Exposures       int       `json:"spooled_exposures"`
	Events          int       `json:"spooled_events"`
	Merges          int       `json:"spooled_merges"`
}

// IsIdle reports whether the edge evaluates all layers itself and has an empty spool.
func (s Status) IsIdle() bool {
	return s.AllLayersLocal && s.Assignments+s.Exposures+s.Events+s.Merges == 0
}

// Await returns the first status that ok accepts. It also waits while the edge is starting.
func (p *Process) Await(ctx context.Context, ok func(Status) bool) (s Status, _ error) {
	err := poll.Until(ctx, pollInterval, func(ctx context.Context) (bool, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.URL+"/status", nil)
		if err != nil {
			return false, err
		}
		resp, err := p.HTTP.Do(r)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			return false, err
		}
		err = json.Unmarshal(body, &s)
		return err == nil && ok(s), err
	})
	if err != nil {
		return s, fmt.Errorf("wait for the edge, whose last status was %+v: %w", s, err)
	}
	return s, nil
}

// Status returns the edge's current status.
func (p *Process) Status(ctx context.Context) (Status, error) {
	return p.Await(ctx, func(Status) bool { return true })
}

// PeakMemory returns the highest resident set size that the process has had, in bytes.
func (p *Process) PeakMemory() (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kibibytes int64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return 0, fmt.Errorf("read the peak memory of the edge: %w", err)
	}
	return kibibytes << 10, nil
}
