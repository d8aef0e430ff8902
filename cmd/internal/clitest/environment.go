package clitest

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

// ClearSettings unsets tokenEnv and the environment variables of the program's flags, so that the tests ignore the
// caller's settings. make run, for example, tells users to export XPD_SERVER. Call ClearSettings from TestMain.
//
// The variables that locate installed programs stay set, because the tests need the same programs. Variables that only
// tests read, such as XPD_BENCH, belong to no flag and also stay set.
func ClearSettings(newParser NewParser, tokenEnv string) {
	parser, err := newParser()
	if err != nil {
		panic(err)
	}
	programLocations := []string{"XPD_PG_BIN", "XPD_PGBOUNCER", "XPD_REPORT_ENGINE"}
	for _, name := range append(listFlagVariables(parser.Model.Node), tokenEnv) {
		if slices.Contains(programLocations, name) {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			panic(err)
		}
	}
}

// listFlagVariables returns the environment variables of the flags of command and of all its subcommands.
func listFlagVariables(command *kong.Node) []string {
	var names []string
	for _, flag := range command.Flags {
		names = append(names, flag.Envs...)
	}
	for _, child := range command.Children {
		names = append(names, listFlagVariables(child)...)
	}
	return names
}

// CheckIgnoresSettings checks that the named test passes in a new process whose environment has the given settings. Each
// setting has the form NAME=VALUE.
func CheckIgnoresSettings(t *testing.T, test string, settings ...string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.run=^"+test+"$")
	cmd.Env = append(os.Environ(), settings...)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+test) {
		t.Errorf("%s did not pass with %q: %v\n%s", test, settings, err, out)
	}
}
