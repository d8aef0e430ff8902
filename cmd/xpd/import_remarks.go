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

// How many lines a dry run prints: of those that are understood, and of those that are
// left out.
const (
	previewLines   = 5
	previewRejects = 20
)

// preview prints the first lines as they were understood, and what would be left out.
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
		grouped(result.Lines), grouped(result.Rejected))
	f.printRemarks(s, *remarks)
	if result.Rejected > 0 {
		return exitError{exitRejected}
	}
	return nil
}

// printRemarks says in one line how the file was read. Scripts that want JSON find
// nothing else where they look.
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

// doubtfulType warns of a type of unit that no layer has, if who imports may know it. Events name no
// experiment that would refuse a wrong one, so it also warns if nobody chose among several.
func (f importFlags) doubtfulType(ctx context.Context, c *client.Client, events bool) string {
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
