package display

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

// ANSI escape sequences. All current terminals support them, except for TERM=dumb, which pgctl treats like a file.
const (
	EscHome       = "\x1b[H"
	EscClearLine  = "\x1b[K" // clears from the cursor to the end of the line
	EscClearBelow = "\x1b[J"
	EscEnter      = "\x1b[?1049h\x1b[?25l" // switches to the alternate screen and hides the cursor
	EscLeave      = "\x1b[?25h\x1b[?1049l"
	escReset      = "\x1b[0m"
)

// TerminalOf returns the terminal behind w, if there is one whose cursor can be moved.
func TerminalOf(w any) (*os.File, bool) {
	if e, ok := w.(EscapingWriter); ok {
		w = e.W
	}
	f, ok := w.(*os.File)
	kind := os.Getenv("TERM")
	canMoveCursor := kind != "" && kind != "dumb"
	if !ok || !canMoveCursor || !term.IsTerminal(int(f.Fd())) {
		return nil, false
	}
	return f, true
}

// NewHighlighter returns a function that colors a verdict according to its exit code. The function changes nothing if w
// is not a terminal or NO_COLOR is set. Color never carries information that the text lacks.
func NewHighlighter(w io.Writer) func(text string, code int) string {
	if _, ok := TerminalOf(w); !ok || os.Getenv("NO_COLOR") != "" {
		return func(text string, _ int) string { return text }
	}
	return colorize
}

// colorize colors the text before the first colon according to an exit code.
func colorize(text string, code int) string {
	colorCode, known := map[int]string{exitcode.OK: "32", exitcode.Degraded: "33", exitcode.NoWrites: "31", exitcode.Unknown: "35"}[code]
	head, rest, ok := strings.Cut(text, ":")
	if !ok || !known {
		return text
	}
	return "\x1b[1;" + colorCode + "m" + head + escReset + ":" + rest
}

// Screen is a terminal that is redrawn repeatedly.
type Screen struct {
	W    io.Writer
	Size func() (columns, lines int)
}

// Draw shows as many lines as fit. It overwrites the previous content in a single write to avoid flicker. paint adds
// color to line i after the line has been truncated.
func (s Screen) Draw(lines []string, paint func(i int, line string) string) error {
	columns, height := s.Size()
	if more := len(lines) - height; more > 0 && height > 1 {
		lines = append(lines[:height-1:height-1], fmt.Sprintf("… %d more lines: enlarge the terminal", more+1))
	}
	var b strings.Builder
	b.WriteString(EscHome)
	for i, line := range lines[:min(len(lines), height)] {
		if i > 0 {
			b.WriteString("\r\n") // Raw mode needs an explicit carriage return.
		}
		b.WriteString(paint(i, output.Truncate(output.EscapeControls(line), columns)) + EscClearLine)
	}
	b.WriteString(EscClearBelow)
	_, err := io.WriteString(s.W, b.String())
	return err
}

// TerminalSize returns a function that reports the current size of the terminal.
func TerminalSize(f *os.File) func() (columns, lines int) {
	return func() (int, int) {
		columns, lines, err := term.GetSize(int(f.Fd()))
		if err != nil || columns <= 0 || lines <= 0 {
			return Width, 24
		}
		return columns, lines
	}
}

// CaptureKeys puts the terminal in raw mode, and returns a channel of key presses and a function that restores the
// terminal. If in is not a terminal, the channel is nil.
func CaptureKeys(in any) (keys <-chan byte, restore func(), err error) {
	f, ok := TerminalOf(in)
	if !ok {
		return nil, func() {}, nil
	}
	fd := int(f.Fd())
	stopReader, stopWriter, err := os.Pipe()
	if err != nil {
		return nil, nil, fmt.Errorf("cannot prepare the terminal: %w", err)
	}
	before, err := term.MakeRaw(fd)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("cannot prepare the terminal: %w", err), stopReader.Close(), stopWriter.Close())
	}
	out := make(chan byte, 16)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(out)
		readKeys(fd, int(stopReader.Fd()), out)
	})
	return out, sync.OnceFunc(func() {
		_ = stopWriter.Close()
		wg.Wait()
		_ = stopReader.Close()
		_ = term.Restore(fd, before)
	}), nil
}

// readKeys sends key presses from fd to out until stopFD becomes readable. It polls both descriptors
// because a terminal read cannot be canceled. Later input is left for the next reader.
func readKeys(fd, stopFD int, out chan<- byte) {
	for buf := make([]byte, 1); ; {
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}, {Fd: int32(stopFD), Events: unix.POLLIN}} //nolint:gosec // file descriptors
		if _, err := unix.Poll(ready, -1); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil || ready[1].Revents != 0 {
			return
		}
		if n, err := unix.Read(fd, buf); err != nil || n == 0 {
			return
		}
		select {
		case out <- buf[0]:
		default: // Drop the key if the buffer is full.
		}
	}
}

// IsQuitKey reports whether key is q, Ctrl-C or Ctrl-D.
func IsQuitKey(key byte) bool { return key == 'q' || key == 'Q' || key == 3 || key == 4 }
