package pgconf

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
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
	// Without these, sessions are as safe from the OOM killer as the systemd unit makes xpd.
	for _, name := range []string{"PG_OOM_ADJUST_FILE", "PG_OOM_ADJUST_VALUE"} {
		if value, ok := os.LookupEnv(name); ok {
			all[name] = value
		}
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, name+"="+all[name])
	}
	return lines
}

// environmentFile is beside the configuration, outside of PGDATA. A node that is about to be cloned
// reads it over its superuser's connection, which could see the server's environment anyway.
const environmentFile = "environment.json"

// OfferEnvironment writes the adopted environment where FetchEnvironment finds it.
func (f *Files) OfferEnvironment(variables map[string]string) error {
	b, err := json.Marshal(variables)
	if err == nil {
		err = f.owner.ReplaceUnsynced(f.dir.file(environmentFile), b)
	}
	if err != nil {
		return fmt.Errorf("write the adopted environment: %w", err)
	}
	return nil
}

const environmentSQL = `SELECT pg_read_binary_file(regexp_replace(current_setting('config_file'), '[^/]+$', $1::text), 0, 16 << 20, true)`

// FetchEnvironment returns the adopted environment of another node. None is offered where nothing
// was adopted, or by an older xpd, which has it in the data directory.
func FetchEnvironment(ctx context.Context, conn *pgx.Conn) (variables map[string]string, offered bool, err error) {
	var b []byte
	if err = conn.QueryRow(ctx, environmentSQL, environmentFile).Scan(&b); err == nil && b != nil {
		err = json.Unmarshal(b, &variables)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the adopted environment: %w", err)
	}
	maps.DeleteFunc(variables, func(name, _ string) bool { return !adoptableVariable(name) })
	return variables, b != nil, nil
}

// EnvironmentInData returns what is adopted if an older xpd has left the environment with it in
// the data directory, or else nil. LeaveForClones takes it out.
func (c *Choices) EnvironmentInData() *Adopted {
	ad := readAdopted(c.o.Files, c.o.Data)
	if ad == nil || len(ad.Environment) == 0 {
		return nil
	}
	ad.DataDir = c.o.Data
	return ad
}
