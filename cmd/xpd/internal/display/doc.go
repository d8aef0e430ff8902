// Package display formats the output that several xpd commands share: progress bars, warnings, YAML and the changes of
// definitions.
package display
