// Package version implements the --version flag and the version command.
package version

import (
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/alecthomas/kong"
)

// number is the release's version number, followed by a newline. scripts/package.sh and scripts/image.sh read the same file.
//
//go:embed number.txt
var number string

// Flag prints the version and aborts parsing with an error that Printed recognizes.
type Flag bool

// BeforeReset prints the version. kong calls this hook when the flag is present, regardless of other arguments.
func (Flag) BeforeReset(app *kong.Kong) error { return printVersion(app) }

// Command is the subcommand equivalent of Flag.
type Command struct{}

// BeforeApply prints the version. kong calls this hook after it has handled --help.
func (Command) BeforeApply(app *kong.Kong) error { return printVersion(app) }

type printedError struct{}

func (printedError) Error() string { return "the version was printed" }

func printVersion(app *kong.Kong) error {
	info, _ := debug.ReadBuildInfo()
	if _, err := fmt.Fprintln(app.Stdout, app.Model.Name, describe(strings.TrimSpace(number), info)); err != nil {
		return err
	}
	return printedError{}
}

// Printed reports whether a parse error only means that the version was printed, so the program should exit
// successfully.
func Printed(err error) bool {
	_, ok := errors.AsType[printedError](err)
	return ok
}

// describe formats the release number, commit and Go version of a build. A build from a Git URL has the commit only in its module's
// pseudo-version, and any other build outside a repository has no commit.
func describe(release string, info *debug.BuildInfo) string {
	if info == nil {
		return release + ", commit unknown"
	}
	commit, modified := "unknown", ""
	if match := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Main.Version); match != nil {
		commit = match[1]
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = " with uncommitted changes"
		}
	}
	return fmt.Sprintf("%s, commit %s%s, %s", release, commit, modified, info.GoVersion)
}
