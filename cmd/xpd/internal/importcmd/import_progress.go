package importcmd

import (
	"fmt"
	"io"
	"time"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/words"
)

// progress shows an import's progress as a bar on a terminal, and as an occasional line otherwise.
type progress struct {
	w        io.Writer
	kind     string // "assignments" or "events"
	terminal bool
	bar      display.ProgressBar
	last     time.Time // when the last line was printed
}

func newProgress(w io.Writer, kind string) *progress {
	return &progress{w: w, kind: kind, terminal: display.IsTerminal(w), last: time.Now()}
}

func (p *progress) show(current csvimport.Progress) {
	if p.terminal {
		p.bar.Draw(p.w, p.kind+": "+words.Size(current.Bytes), current.Bytes, current.Size)
		return
	}
	if time.Since(p.last) < display.ProgressInterval {
		return
	}
	p.last = time.Now()
	share := ""
	if current.Size > 0 {
		share = fmt.Sprintf(", %d %% of the file", 100*current.Bytes/current.Size)
	}
	fmt.Fprintf(p.w, "%s: %s lines%s, %s rejected\n", p.kind, display.FormatThousands(current.Lines), share, display.FormatThousands(current.Rejected))
}

// end clears the bar.
func (p *progress) end() {
	p.bar.Erase(p.w)
}
