package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
)

// The maximum numbers of accepted and of rejected lines that a dry run prints.
const (
	previewLines   = 5
	previewRejects = 20
)

// preview prints how the first lines were parsed and which lines would be rejected. run must parse the file, pass each
// line to show, and append its parsing notes to *notes. The exit code is 3 if lines would be rejected.
func (f importFlags) preview(
	s streams, notes *[]string, run func(show func(csvimport.Line)) (csvimport.Result, error),
) error {
	accepted, rejected := 0, 0
	result, err := run(func(l csvimport.Line) {
		switch {
		case l.Reason != "":
			if rejected++; rejected <= previewRejects {
				fmt.Fprintf(s.out, "line %d would be rejected: %s\n", l.Number, l.Reason)
			}
		case accepted < previewLines:
			accepted++
			if len(l.Rows) == 0 {
				l.Rows = []string{"nothing to store"}
			}
			fmt.Fprintf(s.out, "line %d: %s\n", l.Number, strings.Join(l.Rows, "; "))
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "%s lines, of which %s would be rejected. Nothing was imported. The server may reject more lines, such as lines with unknown treatments.\n",
		formatThousands(result.Lines), formatThousands(result.Rejected))
	f.printParsingNotes(s, *notes)
	if result.Rejected > 0 {
		return exitError{exitRejected}
	}
	return nil
}

// printParsingNotes prints one line of notes on how the file was parsed. With --json the line goes to stderr, so that stdout
// contains only JSON.
func (f importFlags) printParsingNotes(s streams, notes []string) {
	if len(notes) == 0 {
		return
	}
	w := s.out
	if f.JSON {
		w = s.err
	}
	fmt.Fprintln(w, "parsing notes:", strings.Join(notes, "; "))
}

func warn(w io.Writer, text string) {
	if text != "" {
		fmt.Fprintln(w, "warning:", text)
	}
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
	case !slices.Contains(known, f.unitType()):
		return fmt.Sprintf("no layer has the unit type %q, so no experiment counts these units: set --unit-type to one of %s",
			f.unitType(), strings.Join(known, ", "))
	case isEvents && f.UnitType == "" && len(known) > 1:
		return fmt.Sprintf("the IDs are imported with the unit type %q, so experiments on other unit types ignore these events: set --unit-type to one of %s",
			f.unitType(), strings.Join(known, ", "))
	}
	return ""
}
