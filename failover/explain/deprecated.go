package explain

import (
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
)

// Finding is a current or upcoming problem, with its remedy.
//
// Deprecated: Use failover.Finding.
type Finding = finding.Finding

// Code identifies a kind of finding.
//
// Deprecated: Use failover.Code.
type Code = finding.Code

// Severity is the urgency of a finding.
//
// Deprecated: Use failover.Severity.
type Severity = finding.Severity

// The severities of findings.
//
// Deprecated: Use the same names in the package failover.
const (
	SeverityCritical = finding.SeverityCritical
	SeverityWarning  = finding.SeverityWarning
	SeverityNotice   = finding.SeverityNotice
)

// The codes of the findings about notifications, sinks and feeds.
//
// Deprecated: Use the codes in docs/reference/doctor-codes.md, which never change.
const (
	CodeUntold Code = "XPD-D049" // A notification receiver is unreachable.
	CodeSink   Code = "XPD-D050" // An export sink needs attention.
	CodeFeed   Code = "XPD-D053" // A scheduled import needs attention.
)

// Verdict returns ok, warning or critical for sorted findings.
//
// Deprecated: Read the severity of the first finding.
func Verdict(fs []Finding) string { return finding.Verdict(fs) }

// Few joins the first ten items and counts the rest.
//
// Deprecated: Use strings.Join.
func Few(items []string) string { return words.ShortList(items) }
