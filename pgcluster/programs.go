package pgcluster

import (
	"regexp"
	"slices"
	"strings"
)

// RunsCode reports whether whoever gives a setting this value can run code of their choice as
// PostgreSQL's user: it names a program or a library, or where the server writes its log, which
// could be a file that it obeys.
func RunsCode(name, value string) bool {
	if value == "" {
		return false
	}
	if strings.HasSuffix(name, "_libraries") {
		return slices.ContainsFunc(strings.Split(value, ","), func(library string) bool {
			// These come with PostgreSQL, and only measure.
			return !slices.Contains([]string{"pg_stat_statements", "auto_explain"}, strings.Trim(library, " "))
		})
	}
	return codeSetting.MatchString(name)
}

var codeSetting = regexp.MustCompile(`[._](command|library)$|^plperl\.on_|^pltclu?\.start_proc$|` +
	`^(dynamic_library_path|extension_destdir|jit_provider|log_directory|log_filename)$`)

// ProgramsRemedy says what to do where a host forbids settings for which RunsCode is true.
const ProgramsRemedy = "set it on each host (pg-setting in xpd.yaml), or allow such settings there (program-settings: allow)"
