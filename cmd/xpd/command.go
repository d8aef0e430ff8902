package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// streams are a command's standard input, output and error.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// exitError sets the exit code without printing a message, because the command has already printed one.
type exitError struct{ code int }

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

// exitChanges is the exit code of a dry run that found pending changes.
const exitChanges = 2

// exitRejected is the exit code of an import that rejected lines.
const exitRejected = 3

// confirm asks a yes-or-no question. Empty input counts as no.
func confirm(s streams, question string) bool {
	fmt.Fprint(s.out, question, " [y/N] ")
	answer, _ := bufio.NewReader(s.in).ReadString('\n') // An answer may end without a newline.
	return strings.EqualFold(strings.TrimSpace(answer), "y") || strings.EqualFold(strings.TrimSpace(answer), "yes")
}
