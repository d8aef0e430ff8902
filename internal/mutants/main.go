// Command mutants runs mutation tests for the invariants of package failover. Each mutant in mutants.txt is a source
// change that breaks one invariant, and the tests must detect it. Mutants are compiled in with the -overlay flag of go
// test, so the source files are not modified.
//
// The command prints each mutant with the test that killed it. It fails if a mutant survives, or if the text that a
// mutant replaces is no longer in the source.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := flag.String("root", ".", "root directory of the module")
	filter := flag.String("run", "", "test only the mutants whose invariant and name match this pattern")
	flag.Parse()
	if err := run(ctx, os.Stdout, *root, *filter); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

// liveConcurrency is the number of mutants that are tested concurrently by live suites, which start real processes. Such
// suites wait up to a minute for an expected event, and use no CPU while they wait.
const liveConcurrency = 5

// run tests the mutants whose invariant and name match the regular expression filter.
func run(ctx context.Context, out io.Writer, root, filter string) error {
	pattern, err := regexp.Compile(filter)
	if err != nil {
		return err
	}
	if root, err = filepath.Abs(root); err != nil {
		return err
	}
	mutants, err := parseMutants(catalogue)
	if err != nil {
		return err
	}
	mutants = slices.DeleteFunc(mutants, func(m mutant) bool { return !pattern.MatchString(m.invariant + " " + m.name) })
	source, err := readModule(root)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tester := &runner{module: source, dir: dir}

	var (
		began     = time.Now()
		mu        sync.Mutex
		finished  int
		survivors []verdict
	)
	group, ctx := errgroup.WithContext(ctx)
	// Live suites (key true) and suites without I/O (key false) each have their own concurrency limit.
	slots := map[bool]chan struct{}{true: make(chan struct{}, liveConcurrency), false: make(chan struct{}, runtime.GOMAXPROCS(0))}
	for _, m := range mutants {
		group.Go(func() error {
			suites, err := tester.selectSuites(m)
			if err != nil {
				return err
			}
			slot := slots[suites[0].live]
			slot <- struct{}{}
			defer func() { <-slot }()
			v, err := tester.testMutant(ctx, m, suites)
			if err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			finished++
			if v.killer == "" {
				survivors = append(survivors, v)
			}
			fmt.Fprintf(out, "[%2d/%d] %s\n", finished, len(mutants), v)
			return nil
		})
	}
	err = group.Wait()
	fmt.Fprintf(out, "%d of %d mutants killed in %s\n", finished-len(survivors), len(mutants), time.Since(began).Round(time.Second))
	for _, v := range survivors {
		fmt.Fprintln(out, v)
	}
	if err == nil && len(survivors) > 0 {
		err = errors.New("a mutant survived")
	}
	return err
}
