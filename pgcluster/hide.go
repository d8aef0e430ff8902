package pgcluster

import (
	"regexp"
	"strings"
)

// Hidden stands where HideKeys has taken something out.
const Hidden = "(hidden)"

const (
	keyName = `(?:key|secret|pass|passwd|password|passphrase|pwd|token|sig|signature|connection.string)`
	// A word of the shell, also in a command that is quoted as Go does it.
	keyValue = `(?:'[^']*'|\\"(?:[^\\]|\\[^"])*\\"|"[^"]*"|(?:[^\s"'\\;&|]|\\[^"])+)`
)

var (
	namedKey = regexp.MustCompile(`(?i)(` + keyName + `=|--[\w-]*` + keyName + ` +|\bsshpass +-p *|` +
		`(?:authorization|-` + keyName + `): *(?:(?:bearer|basic) +)?|\s(?:-u|--user)[ =]\\?["']?[\w.@-]+:)` + keyValue)
	keyInURL = regexp.MustCompile(`(://[^\s/:@]*:)[^\s@]+@`)
)

// HideKeys returns a command, such as an archive_command, or a text that quotes one, without what
// looks like a key or password by its name or place. A key that is a bare argument is not found.
func HideKeys(text string) string {
	return keyInURL.ReplaceAllString(namedKey.ReplaceAllString(text, "${1}"+Hidden), "${1}"+Hidden+"@")
}

// NamesCommand reports whether text is, or mentions, the name of a setting that is a command.
func NamesCommand(text string) bool {
	return strings.Contains(text, "_command") || strings.Contains(text, ".command")
}
