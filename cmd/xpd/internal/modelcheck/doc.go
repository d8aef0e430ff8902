// Package modelcheck compares xpd's reports with the reference model in internal/shopmodel. It contains only tests, and is below
// cmd/xpd because they need the package drain. docs/internals/testing.md explains how to run the tests and how to replay a failure.
package modelcheck
