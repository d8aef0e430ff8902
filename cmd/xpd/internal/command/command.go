package command

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// Streams are a command's standard input, output and error.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// ExitError sets the exit code without printing a message, because the command has already printed one.
type ExitError struct{ Code int }

func (e ExitError) Error() string { return fmt.Sprintf("exit code %d", e.Code) }

// ExitChanges is the exit code of a dry run that found pending changes.
const ExitChanges = 2

// ExitRejected is the exit code of an import that rejected lines.
const ExitRejected = 3

// Confirm asks a yes-or-no question. Empty input counts as no.
func Confirm(s Streams, question string) bool {
	fmt.Fprint(s.Out, question, " [y/N] ")
	answer, _ := bufio.NewReader(s.In).ReadString('\n') // An answer may end without a newline.
	return strings.EqualFold(strings.TrimSpace(answer), "y") || strings.EqualFold(strings.TrimSpace(answer), "yes")
}
