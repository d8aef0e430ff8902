// Package version says which build a program is, for --version and the command version.
package version

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/alecthomas/kong"
)

// Flag prints the version and ends the parse; see Printed.
type Flag bool

// BeforeReset is called by kong when the flag is given, whatever else is.
func (Flag) BeforeReset(app *kong.Kong) error { return printOn(app) }

// Command does what Flag does.
type Command struct{}

// BeforeApply is called by kong when the command is given, after --help.
func (Command) BeforeApply(app *kong.Kong) error { return printOn(app) }

type printed struct{}

func (printed) Error() string { return "the version was printed" }

func printOn(app *kong.Kong) error {
	info, _ := debug.ReadBuildInfo()
	if _, err := fmt.Fprintln(app.Stdout, app.Model.Name, describe(info)); err != nil {
		return err
	}
	return printed{}
}

// Printed reports whether err, of a parse, says that all is done.
func Printed(err error) bool {
	_, ok := errors.AsType[printed](err)
	return ok
}

// describe tells the version, commit and Go version of a build. A build outside a repository
// knows no commit.
func describe(info *debug.BuildInfo) string {
	if info == nil {
		return "of an unknown version"
	}
	release, commit, modified := info.Main.Version, "unknown", ""
	if release == "" || release == "(devel)" {
		release = "development build"
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = " with changes"
		}
	}
	return fmt.Sprintf("%s, commit %s%s, %s", release, commit, modified, info.GoVersion)
}
