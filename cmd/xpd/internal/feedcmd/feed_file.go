package feedcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/trial"
)

// readFeed parses and compiles a feed definition, and returns it with its directory. path may omit the suffix
// .feed.yaml.
func readFeed(path string) (f feed.Feed, dir string, err error) {
	if _, err := os.Stat(path + ".feed.yaml"); err == nil {
		path += ".feed.yaml"
	}
	in, err := os.Open(path)
	if err != nil {
		return f, "", err
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(transform.NewReader(in, xunicode.BOMOverride(transform.Nop)), feed.MaxBytes+1))
	if err != nil {
		return f, "", err
	}
	if f, err = feed.Parse(string(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))); err == nil {
		_, err = convert.Compile(f)
	}
	if err != nil {
		return f, "", fmt.Errorf("%s: %w", path, err)
	}
	return f, filepath.Dir(path), nil
}

type initFeedCmd struct {
	Name string `arg:"" help:"Name of the feed."`
	To   string `default:"events" enum:"events,assignments,attributes,table" placeholder:"KIND" help:"Destination of the rows: events, assignments, attributes or table."`
}

// Run writes NAME.feed.yaml and NAME.sample.csv.
func (c *initFeedCmd) Run(s command.Streams) error {
	if err := feed.CheckName(c.Name); err != nil {
		return err
	}
	text, sample, err := trial.Example(c.Name, c.To)
	if err != nil {
		return err
	}
	names := []string{c.Name + ".feed.yaml", c.Name + ".sample.csv"}
	for _, name := range names {
		if _, err := os.Lstat(name); err == nil {
			return fmt.Errorf("the file %s already exists: choose another feed name, or delete the file", name)
		}
	}
	if err := errors.Join(os.WriteFile(names[0], []byte(text), 0o644), os.WriteFile(names[1], []byte(sample), 0o644)); err != nil { //nolint:gosec // the files contain no credentials
		return err
	}
	_, err = fmt.Fprintf(s.Out, "Wrote %s and %s. Edit both files, then run: xpd feed test %[1]s\n", names[0], names[1])
	return err
}

type testFeedCmd struct {
	Feed string   `arg:"" placeholder:"PATH" help:"Path of the feed file."`
	File []string `sep:"none" type:"existingfile" placeholder:"FILE" help:"Load this file instead of the samples, and skip the comparison with the expected rows. Repeatable."`
	Rows int      `default:"10" placeholder:"N" help:"Number of loaded and rejected rows to show."`
	JSON bool     `help:"Print the result as JSON."`
}

// Run runs the feed's test, and exits with 1 if the test fails.
func (c *testFeedCmd) Run(ctx context.Context, s command.Streams) error {
	f, dir, err := readFeed(c.Feed)
	if err != nil {
		return err
	}
	for i, name := range f.Test.Files {
		if !filepath.IsAbs(name) {
			f.Test.Files[i] = filepath.Join(dir, name)
		}
	}
	if len(c.File) > 0 {
		f.Test = feed.Test{Files: c.File, Treatments: f.Test.Treatments, Before: f.Test.Before}
	}
	if len(f.Test.Files) == 0 && f.Test.Source == "" {
		if f.From.Kind() == feed.PostgreSQL {
			return fmt.Errorf("%s: %w", c.Feed, f.Wrong("test.source", "is missing: give SQL that creates and fills the query's tables, or pass a sample of the result with --file"))
		}
		return fmt.Errorf("%s: %w", c.Feed, f.Wrong("test.files", "is missing: list the sample files in this field, or pass a file with --file"))
	}
	r, err := trial.Run(ctx, f, c.Rows)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Feed, err)
	}
	r.Rejects = r.Rejects[:min(len(r.Rejects), max(c.Rows, 0))]
	err = output.Print(s.Out, c.JSON, r, func(out io.Writer) error { return printTestResult(out, r, f.Test) })
	if err == nil && len(r.Failures) > 0 {
		return command.ExitError{Code: 1}
	}
	return err
}

// printTestResult prints the rows that a feed test loaded and rejected. It reports success only if test has expectations.
func printTestResult(out io.Writer, r trial.Result, test feed.Test) error {
	printFiles(out, r.Files)
	err := (&output.Table{Rows: r.Rows}).Write(out)
	for _, total := range r.Totals {
		fmt.Fprintln(out, total)
	}
	for _, j := range r.Rejects {
		fmt.Fprintf(out, "rejected: line %d: %s\n", j.Line, output.OneLine(j.Reason))
	}
	for _, failure := range r.Failures {
		fmt.Fprintln(out, "FAILED:", output.OneLine(failure))
	}
	if len(r.Failures) == 0 && (cmp.Or(test.Rows, test.Rejects) != nil || len(test.Checks) > 0) {
		fmt.Fprintln(out, "The test has passed.")
	}
	return err
}

type applyFeedCmd struct {
	Feed string `arg:"" placeholder:"PATH" help:"Path of the feed file."`

	command.WaitFlags
	command.ServiceFlags
}

// Run creates or updates the feed from its definition file.
func (c *applyFeedCmd) Run(ctx context.Context, s command.Streams) error {
	def, _, err := readFeed(c.Feed)
	if err != nil {
		return err
	}
	return withFeeds(c.ServiceFlags, s, func(f feedSession) error {
		return f.callAndWait(ctx, c.WaitFlags, func(ctx context.Context) (client.Feed, error) {
			return f.Apply(ctx, def.Name, client.FeedText{Text: def.Text})
		})
	})
}
