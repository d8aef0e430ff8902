// Command testreport prints the summary with which every test target ends: the slowest packages, the
// failed tests, each skipped test with its reason, and the counts. It reads the output of
// go test -json from the files that are named as arguments.
//
// It exits with code 1 if a test failed or if no test passed. With -strict, which CI sets, it also
// exits with code 1 if the reason for a skip is not listed in expected-skips.txt.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
)

func main() {
	strict := flag.Bool("strict", false, "fail if a test was skipped for an unexpected reason")
	flag.Parse()
	if err := summarize(os.Stdout, flag.Args(), *strict); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

// summarize prints the summary of the go test -json files at paths. If strict is true, an unexpected skip is an error.
func summarize(out io.Writer, paths []string, strict bool) error {
	var combined results
	for _, path := range paths {
		events, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		combined.addRun(string(events))
	}
	if _, err := io.WriteString(out, combined.summary()); err != nil {
		return err
	}
	return combined.check(strict)
}
