package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
)

// pty is a pseudo-terminal. The test reads its output and types its input.
type pty struct {
	t      *testing.T
	master *os.File
	slave  *os.File // the end that the program under test uses

	mu      sync.Mutex
	shown   strings.Builder
	changed chan struct{} // closed and replaced after each read of output
}

func newPTY(t *testing.T, columns, lines uint16) *pty {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	raw := int(master.Fd())
	if err := unix.IoctlSetPointerInt(raw, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(raw, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetWinsize(raw, unix.TIOCSWINSZ, &unix.Winsize{Row: lines, Col: columns}); err != nil {
		t.Fatal(err)
	}
	p := &pty{t: t, master: master, slave: slave, changed: make(chan struct{})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.collectOutput()
	}()
	t.Cleanup(func() {
		slave.Close() // ends the read
		<-done
		master.Close()
	})
	return p
}

func (p *pty) collectOutput() {
	for buf := make([]byte, 4096); ; {
		n, err := p.master.Read(buf)
		p.mu.Lock()
		p.shown.Write(buf[:n])
		close(p.changed)
		p.changed = make(chan struct{})
		p.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// output returns everything that the program has written so far.
func (p *pty) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shown.String()
}

// awaitOutput waits until the output contains want.
func (p *pty) awaitOutput(want string) {
	p.t.Helper()
	timeout := time.After(30 * time.Second)
	for {
		p.mu.Lock()
		shown, changed := p.shown.String(), p.changed
		p.mu.Unlock()
		if strings.Contains(shown, want) {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			p.t.Fatalf("%q was never shown; shown:\n%q", want, shown)
		}
	}
}

func (p *pty) sendKeys(keys string) {
	p.t.Helper()
	if _, err := p.master.WriteString(keys); err != nil {
		p.t.Fatal(err)
	}
}

// Watch mode redraws the terminal in place and restores its state on exit.
func TestWatch_terminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	url := serveNode(t, newHealthyNode(t))
	for _, tt := range []struct{ name, noColor, keys, want string }{
		{"q", "", "q", "\x1b[1;32mok\x1b[0m: writes are open"},
		{"Ctrl-C, no colour", "1", "\x03", "ok: writes are open"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("NO_COLOR", tt.noColor)
			p := newPTY(t, 80, 30)
			before, err := term.GetState(int(p.slave.Fd()))
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() {
				done <- run(t.Context(), []string{"--server", url, "status", "-w"}, p.slave, p.slave, p.slave)
			}()
			p.awaitOutput("\x1b[?25l")
			p.awaitOutput(tt.want)
			p.sendKeys(tt.keys)
			if err := <-done; err != nil {
				t.Errorf("run() = %v", err)
			}
			p.awaitOutput(display.EscLeave + "ok: writes are open") // The last status stays on the screen.
			after, err := term.GetState(int(p.slave.Fd()))
			if err != nil || *before != *after {
				t.Errorf("the terminal's state was not restored: %v", err)
			}
			if shown := p.output(); tt.noColor != "" && strings.Contains(shown, "\x1b[1;") {
				t.Errorf("NO_COLOR is set, and colours are shown: %q", shown)
			}
		})
	}
}

// In a terminal, the elapsed time of the current phase is updated in place.
func TestProgress_terminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	p := newPTY(t, 60, 30)
	pr := display.NewProgress(p.slave)
	pr.Step(0, "checkpoint")
	pr.Tick()
	pr.Step(13*time.Millisecond, "stop")
	pr.Step(78*time.Millisecond, "a step with a name that is much too long for one line of a terminal")
	pr.Finish(1500 * time.Millisecond)
	p.awaitOutput("1500 ms")
	shown := p.output()
	for _, want := range []string{
		"\r     0 ms  checkpoint                … 0 ms\x1b[K",
		"\r     0 ms  checkpoint                13 ms\x1b[K\r\n",
		"\r    13 ms  stop                      65 ms\x1b[K\r\n",
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q was not shown in %q", want, shown)
		}
	}
	for line := range strings.SplitSeq(shown, display.EscClearLine) {
		if n := len([]rune(strings.Trim(line, "\r\n"))); n >= 60 {
			t.Errorf("%d columns in a terminal of 60: %q", n, line)
		}
	}
}

// If the output is not a terminal, each step is printed once, and long lines are wrapped.
func TestProgress_file(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	pr := display.NewProgress(&out)
	pr.Step(0, "checkpoint")
	pr.Tick()
	pr.Step(1_500_000*time.Millisecond, "n4: copying the data of n1, which is 1234567 MB, of which 345678 MB are here already")
	pr.Finish(time.Second)
	const want = "     0 ms  checkpoint\n" +
		"   1500 s  n4: copying the data of n1, which is 1234567 MB, of which 345678 MB\n" +
		"           are here already\n"
	if out.String() != want {
		t.Errorf("shown:\n%s\nwant:\n%s", out.String(), want)
	}
}

// A terminal with TERM=dumb is treated like a file.
func TestTerminalOf_dumb(t *testing.T) { //nolint:paralleltest // it sets the environment
	p := newPTY(t, 80, 30)
	for kind, want := range map[string]bool{"dumb": false, "": false, "xterm": true} {
		t.Setenv("TERM", kind)
		if _, ok := display.TerminalOf(p.slave); ok != want {
			t.Errorf("TERM=%s: terminal %v, want %v", kind, ok, want)
		}
	}
	if _, ok := display.TerminalOf(&strings.Builder{}); ok {
		t.Error("a strings.Builder counts as a terminal")
	}
}

// controllingTerminalAttr returns attributes that make a process's standard input its controlling terminal.
func controllingTerminalAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Setctty: true}
}
