// Command faults summarizes the fault injection tests for make faults. It reads the output of go test -json and prints
// one line for each fault scenario: the outcome, the longest write pause, the failed requests, the lost writes, and the
// longest time to rejoin. Progress goes to standard error. The command fails if a scenario failed or has no test, or if
// more than five scenarios were skipped.
package main

import (
	"fmt"
	"io"
	"os"
)

func main() {
	err := summarize(os.Stdin, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "faults:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

// summarize reads the test output from in and writes one line for each fault to out.
func summarize(in io.Reader, out io.Writer) error {
	r, err := readReport(in, os.Stderr)
	if err != nil {
		return err
	}
	return r.write(out)
}
