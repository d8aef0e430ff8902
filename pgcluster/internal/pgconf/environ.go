package pgconf

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// environment returns the variables that an archive_command, say, may find its key in:
// those of the server that runs on the data or, if none does, those that Debian's tools
// would give it from the file beside its configuration.
func (f Foreign) environment(config string) (map[string]string, error) {
	if f.PID != 0 {
		b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(f.PID), "environ"))
		if err != nil {
			return nil, fmt.Errorf("read the environment of PostgreSQL: %w", err)
		}
		return parseEnvironment(strings.SplitSeq(string(b), "\x00"), func(s string) (string, string, bool) { return strings.Cut(s, "=") }), nil
	}
	b, err := f.Owner.ReadFile(filepath.Join(filepath.Dir(config), "environment"))
	if os.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the environment of PostgreSQL: %w", err)
	}
	return parseEnvironment(strings.Lines(string(b)), parseAssignment), nil
}

func parseEnvironment(lines func(func(string) bool), parse func(string) (name, value string, ok bool)) map[string]string {
	all := map[string]string{}
	for line := range lines {
		if name, value, ok := parse(line); ok && adoptableVariable(name) {
			all[name] = value
		}
	}
	return all
}

// adoptableVariable reports whether a variable is taken over: not what PostgreSQL and libpq
// read themselves, which would turn standbys away from their primary, nor what tells of a
// shell or unit that is gone.
func adoptableVariable(name string) bool {
	switch name {
	case "", "_", "LANG", "LANGUAGE", "TZ", "PWD", "OLDPWD", "SHLVL", "TERM", "MAIL", "POSTGRES_PASSWORD",
		"INVOCATION_ID", "JOURNAL_STREAM", "MAINPID", "NOTIFY_SOCKET", "SYSTEMD_EXEC_PID":
		return false
	}
	for _, kind := range []string{"LC_", "LISTEN_", "SUDO_", "XPD_"} {
		if strings.HasPrefix(name, kind) {
			return false
		}
	}
	return !strings.HasPrefix(name, "PG") || strings.HasPrefix(name, "PGBACKREST_")
}

// Variables are what PostgreSQL and its programs are started with. ad may be nil.
func (ad *Adopted) Variables() []string {
	all := map[string]string{"PATH": "/usr/bin:/bin"}
	if ad != nil {
		maps.Copy(all, ad.Environment)
	}
	all["LC_ALL"], all["PGTZ"] = "C", "UTC"
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, name+"="+all[name])
	}
	return lines
}
