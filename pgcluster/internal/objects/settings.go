package objects

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// settingsSQL returns the column settings, with the session defaults for the OIDs of a role and a database. The OID 0 stands for all.
func settingsSQL(role, database string) string {
	return fmt.Sprintf(`(SELECT json_object_agg(lower(split_part(c, '=', 1)), substr(c, strpos(c, '=') + 1))
		FROM pg_db_role_setting, unnest(setconfig) c WHERE setrole = %s AND setdatabase = %s) AS settings`, role, database)
}

// planSettings changes the session defaults of a role or a database. alter is the start of each statement.
func planSettings(at spec.Path, object, alter string, have map[string]string, want spec.Settings) []step {
	var steps []step
	for name, value := range spec.Sorted(want) {
		switch current, isSet := have[name]; {
		case value == nil && isSet:
			steps = append(steps, step{at.Child("settings", name), spec.Alter, object, describeTransition(name, current, "default"), alter + " RESET " + quoteName(name)})
		case value != nil && (!isSet || quoteSetting(name, current) != quoteSetting(name, *value)):
			detail := describeTransition(name, cmp.Or(current, "default"), *value)
			steps = append(steps, step{at.Child("settings", name), spec.Alter, object, detail, alter + " SET " + quoteName(name) + " = " + quoteSetting(name, *value)})
		}
	}
	return steps
}

// exportSettings returns the session defaults that a file can hold.
func exportSettings(have map[string]string) spec.Settings {
	out := spec.Settings{}
	for name, value := range have {
		if pgcluster.ValidSettingName(name) && pgcluster.ValidSettingValue(value) && spec.IsAllowedRoleSetting(name, value) {
			out[name] = &value
		}
	}
	return out
}

var listElement = regexp.MustCompile(`"((?:[^"]|"")*)"|[^,\s]+`)

// quoteSetting returns a value for SET. For settings that hold a list of names, one literal would count as one name.
func quoteSetting(name, value string) string {
	if name != "search_path" && name != "temp_tablespaces" && !strings.HasSuffix(name, "_preload_libraries") {
		return quoteText(value)
	}
	var elements []string
	for _, m := range listElement.FindAllStringSubmatch(value, -1) {
		element := strings.ToLower(m[0])
		if m[0][0] == '"' {
			element = strings.ReplaceAll(m[1], `""`, `"`)
		}
		elements = append(elements, quoteText(element))
	}
	return cmp.Or(strings.Join(elements, ", "), "''")
}
