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

// preview prints how the first lines were parsed and which lines would be rejected.
func (f importFlags) preview(
	s streams, remarks *[]string, run func(show func(csvimport.Line)) (csvimport.Result, error),
) error {
	understood, rejected := 0, 0
	result, err := run(func(l csvimport.Line) {
		switch {
		case l.Reason != "":
			if rejected++; rejected <= previewRejects {
				fmt.Fprintf(s.out, "line %d would be left out: %s\n", l.Number, l.Reason)
			}
		case understood < previewLines:
			understood++
			if len(l.Rows) == 0 {
				l.Rows = []string{"nothing to store"}
			}
			fmt.Fprintf(s.out, "line %d: %s\n", l.Number, strings.Join(l.Rows, "; "))
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "%s lines, of which %s would be left out; nothing was sent, and the service may refuse more, such as unknown treatments\n",
		formatThousands(result.Lines), formatThousands(result.Rejected))
	f.printRemarks(s, *remarks)
	if result.Rejected > 0 {
		return exitError{exitRejected}
	}
	return nil
}

// printRemarks prints one line of notes on how the file was parsed. With --json the line goes to stderr, so that stdout
// contains only JSON.
func (f importFlags) printRemarks(s streams, remarks []string) {
	if len(remarks) == 0 {
		return
	}
	w := s.out
	if f.JSON {
		w = s.err
	}
	fmt.Fprintln(w, "as it was read:", strings.Join(remarks, "; "))
}

func warn(w io.Writer, text string) {
	if text != "" {
		fmt.Fprintln(w, "warning:", text)
	}
}

func (f importFlags) unitType() string { return cmp.Or(f.UnitType, "user") }

// unitTypeWarning returns a warning if no layer has the unit type, or "" if the layers cannot be listed. Events name no
// experiment that would reject a wrong type. For events it therefore also warns if several types exist and --unit-type
// is not set.
func (f importFlags) unitTypeWarning(ctx context.Context, c *client.Client, events bool) string {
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
		return fmt.Sprintf("no layer has units of type %q, so no experiment counts them; there are: %s (--unit-type)", f.unitType(), strings.Join(known, ", "))
	case events && f.UnitType == "" && len(known) > 1:
		return fmt.Sprintf("the ids are taken for those of type %q, and count in no experiment on other units: say --unit-type, one of %s", f.unitType(), strings.Join(known, ", "))
	}
	return ""
}
