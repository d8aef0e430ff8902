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

// readEnvironment returns the environment variables that xpd keeps when it adopts (takes over) the existing server f,
// such as credentials for archive_command. It reads them from the running server or, if no server runs, from Debian's
// environment file next to the configuration file config.
func (f Foreign) readEnvironment(config string) (map[string]string, error) {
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
	variables := map[string]string{}
	for line := range lines {
		if name, value, ok := parse(line); ok && isAdoptableVariable(name) {
			variables[name] = value
		}
	}
	return variables
}

// isAdoptableVariable reports whether an environment variable is adopted. Variables that PostgreSQL and libpq read are
// excluded, because they could redirect standbys away from their primary. So are variables that describe the former
// shell or systemd unit.
func isAdoptableVariable(name string) bool {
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

// Variables returns the environment for PostgreSQL and its tools. ad may be nil.
func (ad *Adopted) Variables() []string {
	variables := map[string]string{"PATH": "/usr/bin:/bin"}
	if ad != nil {
		maps.Copy(variables, ad.Environment)
	}
	variables["LC_ALL"], variables["PGTZ"] = "C", "UTC"
	// Without these variables, backends would inherit the OOM protection of xpd's systemd unit.
	for _, name := range []string{"PG_OOM_ADJUST_FILE", "PG_OOM_ADJUST_VALUE"} {
		if value, ok := os.LookupEnv(name); ok {
			variables[name] = value
		}
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		lines = append(lines, name+"="+variables[name])
	}
	return lines
}

// environmentFile is in the configuration directory, outside PGDATA. A node that clones this node reads the file over
// its superuser connection, which could read the server's environment anyway.
const environmentFile = "environment.json"

// WriteEnvironment writes the adopted environment where FetchEnvironment finds it.
func (f *Files) WriteEnvironment(variables map[string]string) error {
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

// FetchEnvironment returns the adopted environment of another node. The result offered is false if nothing was adopted,
// or if the node runs an older xpd, which stores the environment in the data directory.
func FetchEnvironment(ctx context.Context, conn *pgx.Conn) (variables map[string]string, offered bool, err error) {
	var b []byte
	if err = conn.QueryRow(ctx, environmentSQL, environmentFile).Scan(&b); err == nil && b != nil {
		err = json.Unmarshal(b, &variables)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the adopted environment: %w", err)
	}
	maps.DeleteFunc(variables, func(name, _ string) bool { return !isAdoptableVariable(name) })
	return variables, b != nil, nil
}

// EnvironmentInData returns the adopted configuration if an older xpd has stored the environment in the data directory,
// and nil otherwise. Writing the result back into the data directory removes the environment from there.
func (c *UserSettings) EnvironmentInData() *Adopted {
	ad := readAdopted(c.opts.Files, c.opts.Data)
	if ad == nil || len(ad.Environment) == 0 {
		return nil
	}
	ad.DataDir = c.opts.Data
	return ad
}
