package pgconf

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Foreign is a PostgreSQL server that was set up outside xpd and is to be adopted.
type Foreign struct {
	Data    string // PGDATA
	Version pgcluster.Version
	Owner   userfs.Owner
	PID     int      // PID of the running server, or 0
	Command []string // the server's command line, if known
}

// Read reads the configuration with which the data directory was last used, from PGDATA or from the paths on the
// server's command line. Unreadable parts are logged and skipped, because adopting the data matters more.
func (f Foreign) Read(ctx context.Context, log *slog.Logger) *Adopted {
	ad := &Adopted{DataDir: f.Data, Settings: map[string]string{}}
	found, given, err := f.readSettings()
	if err != nil {
		log.WarnContext(ctx, "failed to read part of the adopted server's configuration; skipping that part", "error", err)
	}
	maps.Copy(found, given)
	if ad.Environment, err = f.readEnvironment(f.locateConfFile(given)); err != nil {
		log.WarnContext(ctx, "failed to read the adopted server's environment; continuing without it", "error", err)
	}
	for name, value := range found {
		if isAdoptableSetting(name, value) {
			ad.Settings[name] = value
		}
	}
	for _, rules := range []struct {
		setting, file string
		to            *[]string
		keep          func(string) bool
	}{
		{"hba_file", "pg_hba.conf", &ad.HBA, isAdoptableRule},
		{"ident_file", "pg_ident.conf", &ad.Ident, func(string) bool { return true }},
	} {
		path := found[rules.setting]
		if path == "" {
			path = rules.file
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(f.Data, path)
		}
		lines, err := f.readRules(path, 0)
		if err != nil {
			log.WarnContext(ctx, "failed to read part of the adopted server's configuration; skipping that part", "error", err)
		}
		*rules.to = slices.DeleteFunc(lines, func(line string) bool { return !rules.keep(line) })
	}
	return ad
}

// readSettings returns the settings in postgresql.conf with its includes, and on the command line. After an error, files
// holds the settings that were read.
func (f Foreign) readSettings() (files, commandLine map[string]string, err error) {
	files, commandLine = map[string]string{}, f.commandLineSettings()
	return files, commandLine, f.readConfFile(f.locateConfFile(commandLine), files, 0)
}

func (f Foreign) locateConfFile(commandLine map[string]string) string {
	return cmp.Or(commandLine["config_file"], filepath.Join(cmp.Or(commandLine["data_directory"], f.Data), "postgresql.conf"))
}

// isAdoptableSetting reports whether a setting of the foreign server is kept.
func isAdoptableSetting(name, value string) bool {
	s := pgcluster.SettingNamed(name)
	return s.Owner != pgcluster.OwnedByAgent && pgcluster.ValidSettingName(name) && pgcluster.ValidSettingValue(value) &&
		(s.AdoptIf == nil || s.AdoptIf(value))
}

// isAdoptableRule reports whether a pg_hba.conf rule is kept. Replication rules are dropped, because any client that
// streams under a member's name would count as that standby. Local rules are dropped, because the socket is now in
// xpd's private directory. Rules that refer to @ files are dropped too.
func isAdoptableRule(line string) bool {
	fields := ruleFields(line)
	if len(fields) < 4 || !strings.HasPrefix(fields[0][0], "host") {
		return false
	}
	files := slices.ContainsFunc(slices.Concat(fields[1], fields[2]), func(s string) bool { return strings.Contains(s, "@") })
	return !slices.Contains(fields[1], "replication") && !files
}

// commandLineSettings returns the settings on the command line of the server that runs, or last ran, on the data
// directory.
func (f Foreign) commandLineSettings() map[string]string {
	if len(f.Command) > 0 {
		return parseCommandLine(f.Command)
	}
	var words []string
	if b, err := f.Owner.ReadFile(filepath.Join(f.Data, "postmaster.opts")); err == nil {
		// Each argument is in double quotes.
		for word := range strings.SplitSeq(strings.TrimSpace(string(b)), `" "`) {
			if i := strings.Index(word, ` "`); i >= 0 {
				word = word[i+2:]
			}
			words = append(words, strings.Trim(word, `"`))
		}
	}
	return parseCommandLine(words)
}

// parseCommandLine returns the settings in a postgres command line.
func parseCommandLine(words []string) map[string]string {
	found := map[string]string{}
	last := ""
	for _, word := range words {
		previous := last
		last = word
		long, isLong := strings.CutPrefix(word, "--")
		switch {
		case isLong:
			word = long
		case previous == "-D":
			word = "data_directory=" + word // -D can also name a directory that holds only the configuration.
		case previous != "-c":
			continue
		}
		if name, value, ok := strings.Cut(word, "="); ok {
			found[strings.ToLower(strings.ReplaceAll(name, "-", "_"))] = value
		}
	}
	return found
}
