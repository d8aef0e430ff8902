package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/failover"
)

// progress prints a line when each step of an operation begins. In a terminal, the line shows a running timer until the
// step ends.
type progress struct {
	w        io.Writer
	terminal io.Writer                   // the terminal behind w, without escaping
	size     func() (columns, lines int) // nil if w is not a terminal

	at    time.Duration // start of the current step, relative to the start of the operation
	text  string        // description of the current step; "" if there is none
	since time.Time     // when the current step was first printed
	shown int           // number of steps that showSteps has printed
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w}
	if f, ok := terminalOf(w); ok {
		p.terminal, p.size = f, terminalSize(f)
	}
	return p
}

// padElapsed formats a duration in nine characters: in milliseconds or, from 1,000 seconds, in seconds.
func padElapsed(d time.Duration) string {
	if d >= 1000*time.Second {
		return fmt.Sprintf("%7d s", d/time.Second)
	}
	return fmt.Sprintf("%6d ms", d.Milliseconds())
}

// formatElapsed is padElapsed without the leading spaces.
func formatElapsed(d time.Duration) string { return strings.TrimLeft(padElapsed(d), " ") }

// step finishes the previous step and begins a new step. at is the time since the operation began.
func (p *progress) step(at time.Duration, text string) {
	p.finish(at - p.at)
	p.at, p.text, p.since = at, text, time.Now()
	if p.size == nil {
		words := append(strings.Fields(text), "")
		words[0] = padElapsed(at) + "  " + words[0]
		var b strings.Builder
		wrapWords(&b, strings.Repeat(" ", len("999999 ms  ")), words[:max(1, len(words)-1)]...)
		fmt.Fprint(p.w, b.String())
		return
	}
	p.tick()
}

// showSteps prints each step of an operation once, including steps that ended between two polls.
func (p *progress) showSteps(op failover.Operation, steps []failover.PhaseTime) {
	for _, s := range steps[min(p.shown, len(steps)):] {
		p.step(s.At.Sub(op.Began), stepName(s, op.Epoch))
		p.shown++
	}
}

// stepName returns the phase and node of a step, and the step's epoch if it differs from epoch.
func stepName(s failover.PhaseTime, epoch uint64) string {
	text := strings.TrimRight(string(s.Phase)+" "+string(s.Node), " ")
	if s.Epoch != epoch {
		text += fmt.Sprintf(" (epoch %d)", s.Epoch)
	}
	return text
}

// tick updates the timer of the current step.
func (p *progress) tick() {
	if p.size != nil && p.text != "" {
		p.drawLine("… " + formatElapsed(time.Since(p.since)))
	}
}

// finish completes the current step's line with the step's duration. It omits a zero duration, which the final step
// has.
func (p *progress) finish(took time.Duration) {
	if p.size == nil || p.text == "" {
		return
	}
	note := ""
	if took > 0 {
		note = formatElapsed(took)
	}
	p.drawLine(note)
	fmt.Fprintln(p.w)
	p.text = ""
}

// end terminates the line of an unfinished step without redrawing it. Unlike finish, end adds no duration.
func (p *progress) end() {
	if p.size != nil && p.text != "" {
		fmt.Fprintln(p.w)
		p.text = ""
	}
}

// drawLine overwrites the current line with the step, truncated to the width of the terminal, followed by the text took.
func (p *progress) drawLine(took string) {
	columns, _ := p.size()
	head := padElapsed(p.at) + "  "
	text := output.Truncate(output.EscapeControls(p.text), max(8, columns-len(head)-len("  … ")-len("999999 ms")-1))
	fmt.Fprint(p.terminal, "\r"+strings.TrimRight(fmt.Sprintf("%s%-24s  %s", head, text, took), " ")+escClearLine)
}
