package display

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/failover"
)

// Progress prints a line when each step of an operation begins. In a terminal, the line shows a running timer until the
// step ends.
type Progress struct {
	w        io.Writer
	terminal io.Writer                   // the terminal behind w, without escaping
	size     func() (columns, lines int) // nil if w is not a terminal

	At    time.Duration // start of the current step, relative to the start of the operation
	text  string        // description of the current step; "" if there is none
	since time.Time     // when the current step was first printed
	shown int           // number of steps that ShowSteps has printed
}

// NewProgress returns a Progress that writes to w.
func NewProgress(w io.Writer) *Progress {
	p := &Progress{w: w}
	if f, ok := TerminalOf(w); ok {
		p.terminal, p.size = f, TerminalSize(f)
	}
	return p
}

// PadElapsed formats a duration in nine characters: in milliseconds or, from 1,000 seconds, in seconds.
func PadElapsed(d time.Duration) string {
	if d >= 1000*time.Second {
		return fmt.Sprintf("%7d s", d/time.Second)
	}
	return fmt.Sprintf("%6d ms", d.Milliseconds())
}

// FormatElapsed is PadElapsed without the leading spaces.
func FormatElapsed(d time.Duration) string { return strings.TrimLeft(PadElapsed(d), " ") }

// Step finishes the previous step and begins a new step. at is the time since the operation began.
func (p *Progress) Step(at time.Duration, text string) {
	p.Finish(at - p.At)
	p.At, p.text, p.since = at, text, time.Now()
	if p.size == nil {
		words := append(strings.Fields(text), "")
		words[0] = PadElapsed(at) + "  " + words[0]
		var b strings.Builder
		wrapWords(&b, strings.Repeat(" ", len("999999 ms  ")), words[:max(1, len(words)-1)]...)
		fmt.Fprint(p.w, b.String())
		return
	}
	p.Tick()
}

// ShowSteps prints each step of an operation once, including steps that ended between two polls.
func (p *Progress) ShowSteps(op failover.Operation, steps []failover.PhaseTime) {
	for _, s := range steps[min(p.shown, len(steps)):] {
		p.Step(s.At.Sub(op.Began), StepName(s, op.Epoch))
		p.shown++
	}
}

// StepName returns the phase and node of a step, and the step's epoch if it differs from epoch.
func StepName(s failover.PhaseTime, epoch uint64) string {
	text := strings.TrimRight(string(s.Phase)+" "+string(s.Node), " ")
	if s.Epoch != epoch {
		text += fmt.Sprintf(" (epoch %d)", s.Epoch)
	}
	return text
}

// Tick updates the timer of the current step.
func (p *Progress) Tick() {
	if p.size != nil && p.text != "" {
		p.drawLine("… " + FormatElapsed(time.Since(p.since)))
	}
}

// Finish completes the current step's line with the step's duration. It omits a zero duration, which the final step
// has.
func (p *Progress) Finish(took time.Duration) {
	if p.size == nil || p.text == "" {
		return
	}
	note := ""
	if took > 0 {
		note = FormatElapsed(took)
	}
	p.drawLine(note)
	fmt.Fprintln(p.w)
	p.text = ""
}

// End terminates the line of an unfinished step without redrawing it. Unlike Finish, End adds no duration.
func (p *Progress) End() {
	if p.size != nil && p.text != "" {
		fmt.Fprintln(p.w)
		p.text = ""
	}
}

// drawLine overwrites the current line with the step, truncated to the width of the terminal, followed by the text took.
func (p *Progress) drawLine(took string) {
	columns, _ := p.size()
	head := PadElapsed(p.At) + "  "
	text := output.Truncate(output.EscapeControls(p.text), max(8, columns-len(head)-len("  … ")-len("999999 ms")-1))
	fmt.Fprint(p.terminal, "\r"+strings.TrimRight(fmt.Sprintf("%s%-24s  %s", head, text, took), " ")+EscClearLine)
}
