package importcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
)

// The maximum numbers of accepted and of rejected lines that a dry run prints.
const (
	previewLines   = 5
	previewRejects = 20
)

// previewLine is a line in the output of a dry run.
type previewLine struct {
	Line   int64    `json:"line"`
	Rows   []string `json:"rows,omitempty"`   // describes the line's assignments or events
	Reason string   `json:"reason,omitempty"` // why the line would be rejected
}

// DryRunResult is the output of a dry run.
type DryRunResult struct {
	csvimport.Result

	DryRun  bool          `json:"dry_run"`
	Preview []previewLine `json:"preview"`
	Notes   []string      `json:"notes"`
}

// preview prints how the first lines were parsed and which lines would be rejected. run must parse the file, pass each
// line to show, and append its parsing notes to *notes. The exit code is 3 if lines would be rejected.
func (f importFlags) preview(
	s command.Streams, notes *[]string, run func(show func(csvimport.Line)) (csvimport.Result, error),
) (err error) {
	out := DryRunResult{DryRun: true, Preview: []previewLine{}}
	remaining := map[bool]int{false: previewLines, true: previewRejects} // by whether the line is rejected
	out.Result, err = run(func(l csvimport.Line) {
		if isRejected := l.Reason != ""; remaining[isRejected] > 0 {
			remaining[isRejected]--
			line := previewLine{l.Number, l.Rows, l.Reason}
			if out.Preview = append(out.Preview, line); !f.JSON {
				fmt.Fprintln(s.Out, line.describe())
			}
		}
	})
	if err != nil {
		return err
	}
	out.Notes = append([]string{}, *notes...)
	err = output.Printf(s.Out, f.JSON, out,
		"%s lines, of which %s would be rejected. Nothing was imported. The server may reject more lines, such as lines with unknown treatments.\n",
		display.FormatThousands(out.Lines), display.FormatThousands(out.Rejected))
	f.printParsingNotes(s, *notes)
	if err == nil && out.Rejected > 0 {
		return command.ExitError{Code: command.ExitRejected}
	}
	return err
}

func (l previewLine) describe() string {
	if l.Reason != "" {
		return fmt.Sprintf("line %d would be rejected: %s", l.Line, l.Reason)
	}
	return fmt.Sprintf("line %d: %s", l.Line, cmp.Or(strings.Join(l.Rows, "; "), "nothing to store"))
}

// printParsingNotes prints one line of notes on how the file was parsed. With --json the line goes to stderr, so that stdout
// contains only JSON.
func (f importFlags) printParsingNotes(s command.Streams, notes []string) {
	if len(notes) == 0 {
		return
	}
	w := s.Out
	if f.JSON {
		w = s.Err
	}
	fmt.Fprintln(w, "parsing notes:", strings.Join(notes, "; "))
}

func (f importFlags) unitType() string { return cmp.Or(f.UnitType, "user") }

// unitTypeWarning returns a warning if no layer has the import's unit type. For an import of events (isEvents), it also
// warns if several types exist and --unit-type is not set, because events name no experiment that would reject a wrong
// type. It returns "" if no warning applies or the layers cannot be listed.
func (f importFlags) unitTypeWarning(ctx context.Context, c *client.Client, isEvents bool) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	layers, err := c.Layers(ctx)
	if err != nil {
		return ""
	}
	known := make([]string, 0, len(layers))
	for _, l := range layers {
		known = append(known, l.UnitType)
	}
	slices.Sort(known)
	switch known = slices.Compact(known); {
	case len(known) == 0: // Events may be imported before any experiment exists.
	case !slices.Contains(known, f.unitType()):
		return fmt.Sprintf("no layer has the unit type %q, so no experiment counts these units: set --unit-type to one of %s",
			f.unitType(), strings.Join(known, ", "))
	case isEvents && f.UnitType == "" && len(known) > 1:
		return fmt.Sprintf("the IDs are imported with the unit type %q, so experiments on other unit types ignore these events: "+
			"to confirm or change the type, set --unit-type to one of %s",
			f.unitType(), strings.Join(known, ", "))
	}
	return ""
}
