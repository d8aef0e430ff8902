package pgcluster

import (
	"maps"
	"slices"
	"strings"
)

// SessionSettings returns the base settings for all of xpd's own sessions. Callers may add more. The settings are sent
// as startup parameters, which override the configuration files, ALTER SYSTEM, ALTER ROLE and ALTER DATABASE. None of
// those sources may affect the results that xpd reads or the durability of its commits.
func SessionSettings(application string) map[string]string {
	values := pinnedSettings(func(s Setting) *string { return s.Session })
	values["application_name"] = application
	return values
}

// AdminSessionSettings returns SessionSettings plus the settings for superuser sessions.
func AdminSessionSettings(application string) map[string]string {
	values := SessionSettings(application)
	maps.Copy(values, pinnedSettings(func(s Setting) *string { return s.Admin }))
	return values
}

// ReceiverSessionSettings returns the settings that keep a standby's replication connection from being refused or
// terminated. That connection runs no SQL, so it does not need the other session settings.
func ReceiverSessionSettings() map[string]string {
	return pinnedSettings(func(s Setting) *string { return s.Receiver })
}

// pinnedSettings returns the session settings that all supported PostgreSQL versions have. value selects a setting's
// value for the kind of session, or nil to omit the setting.
func pinnedSettings(value func(Setting) *string) map[string]string {
	values := map[string]string{}
	for _, s := range settings {
		if v := value(s); v != nil && s.Since == 0 {
			values[s.Name] = *v
		}
	}
	return values
}

// StartOptions formats settings for libpq's options parameter. It omits application_name, for which libpq has a
// separate parameter.
func StartOptions(settings map[string]string) string {
	escape := strings.NewReplacer(`\`, `\\`, " ", `\ `)
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if name != "application_name" {
			parts = append(parts, "-c "+name+"="+escape.Replace(settings[name]))
		}
	}
	return strings.Join(parts, " ")
}

// SaysUnreplicated reports whether a PostgreSQL warning means that a commit's wait for synchronous replication was
// cancelled or terminated. No other warning affects the outcome of a commit. The routine name is checked because,
// unlike the message, it is not translated.
func SaysUnreplicated(routine, message string) bool {
	return routine == "SyncRepWaitForLSN" || strings.Contains(message, "wait for synchronous replication")
}
