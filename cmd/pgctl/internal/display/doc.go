// Package display writes pgctl's output to a terminal or a file: wrapped text, progress lines and full-screen views. It
// also escapes control characters in untrusted text.
package display
