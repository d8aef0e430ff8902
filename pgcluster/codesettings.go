package pgcluster

import (
	"regexp"
	"slices"
	"strings"
)

// RunsCode reports whether setting name to value allows running arbitrary code as the PostgreSQL user. That is the case
// if the setting names a program or a library, or the server's log file, which could be pointed at a configuration
// file.
func RunsCode(name, value string) bool {
	if value == "" {
		return false
	}
	if strings.HasSuffix(name, "_libraries") {
		return slices.ContainsFunc(strings.Split(value, ","), func(library string) bool {
			// These libraries ship with PostgreSQL and only collect statistics.
			return !slices.Contains([]string{"pg_stat_statements", "auto_explain"}, strings.Trim(library, " "))
		})
	}
	return codeSetting.MatchString(name)
}

// codeSetting matches the names of the settings for which RunsCode is true with any nonempty value.
var codeSetting = regexp.MustCompile(`[._](command|library)$|^plperl\.on_|^pltclu?\.start_proc$|` +
	`^(dynamic_library_path|extension_destdir|jit_provider|log_directory|log_filename)$`)

// ProgramsRemedy is the advice to show when a host forbids the settings for which RunsCode is true.
const ProgramsRemedy = "configure the setting on each host (pg-setting in xpd.yaml), or allow such settings on the hosts (program-settings: allow)"
