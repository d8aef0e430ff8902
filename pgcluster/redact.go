package pgcluster

import (
	"regexp"
	"strings"
)

// Hidden is the placeholder with which HideKeys replaces a secret.
const Hidden = "(hidden)"

const (
	// keyName matches the names of options and variables whose values are secret.
	keyName = `(?:key|secret|pass|passwd|password|passphrase|pwd|token|sig|signature|connection.string)`
	// keyValue matches one shell word, also inside a command that Go has quoted.
	keyValue = `(?:'[^']*'|\\"(?:[^\\]|\\[^"])*\\"|"[^"]*"|(?:[^\s"'\\;&|]|\\[^"])+)`
)

var (
	// namedKey matches a secret that follows an option, a variable or an HTTP header. Group 1 is the text before the secret.
	namedKey = regexp.MustCompile(`(?i)(` + keyName + `=|--[\w-]*` + keyName + ` +|\bsshpass +-p *|` +
		`(?:authorization|-` + keyName + `): *(?:(?:bearer|basic) +)?|\s(?:-u|--user)[ =]\\?["']?[\w.@-]+:)` + keyValue)
	// keyInURL matches the password in a URL. Group 1 is the text before the password.
	keyInURL = regexp.MustCompile(`(://[^\s/:@]*:)[^\s@]+@`)
)

// HideKeys redacts secrets in a command, such as an archive_command, or in a text that quotes a command. It recognizes
// keys and passwords by their name or position, so it misses a key that is a bare argument.
func HideKeys(text string) string {
	return keyInURL.ReplaceAllString(namedKey.ReplaceAllString(text, "${1}"+Hidden), "${1}"+Hidden+"@")
}

// NamesCommand reports whether text contains the name of a setting whose value is a shell command.
func NamesCommand(text string) bool {
	return strings.Contains(text, "_command") || strings.Contains(text, ".command")
}
