package explain

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/internal/finding"
)

// The codes of the findings about the cluster. Other features declare their own codes.
const (
	CodeNoWrites     finding.Code = "XPD-D001"
	CodeNoLeader     finding.Code = "XPD-D002"
	CodeFewVoters    finding.Code = "XPD-D003"
	CodeNotVoting    finding.Code = "XPD-D004"
	CodeLeaderPlace  finding.Code = "XPD-D005"
	CodePaused       finding.Code = "XPD-D006"
	CodeHeld         finding.Code = "XPD-D007"
	CodeNode         finding.Code = "XPD-D008"
	CodeNotSpare     finding.Code = "XPD-D009"
	CodeBehind       finding.Code = "XPD-D010"
	CodeReplay       finding.Code = "XPD-D011"
	CodeDisk         finding.Code = "XPD-D012"
	CodeNoConnection finding.Code = "XPD-D013"
	CodeNoWAL        finding.Code = "XPD-D014"
	CodeLease        finding.Code = "XPD-D015"
	CodePending      finding.Code = "XPD-D016"
	CodeRefused      finding.Code = "XPD-D017"
	CodeOverridden   finding.Code = "XPD-D018"
	CodeWeak         finding.Code = "XPD-D019"
	CodeLogicalSlot  finding.Code = "XPD-D020"
	CodeSetAside     finding.Code = "XPD-D021"
	CodeNoAnswer     finding.Code = "XPD-D022"
	CodeUnheard      finding.Code = "XPD-D023"
	CodeUnreached    finding.Code = "XPD-D024"
	CodeOldState     finding.Code = "XPD-D025"
	CodeClock        finding.Code = "XPD-D026"
	CodeAbsent       finding.Code = "XPD-D027"
	CodeFenced       finding.Code = "XPD-D028"
	CodeUncopied     finding.Code = "XPD-D029"
	CodeUnready      finding.Code = "XPD-D030"
	CodeSlotWAL      finding.Code = "XPD-D031"
	CodeTLS          finding.Code = "XPD-D032"
	CodeArchive      finding.Code = "XPD-D033"
	CodeCrowd        finding.Code = "XPD-D034"
	CodeCollation    finding.Code = "XPD-D035"
	CodeDamaged      finding.Code = "XPD-D036"
	CodeLacks        finding.Code = "XPD-D037"
	CodeOutdated     finding.Code = "XPD-D038"
	CodeCertificate  finding.Code = "XPD-D039"
	CodeLock         finding.Code = "XPD-D040"
	CodeSlotLost     finding.Code = "XPD-D041"
	CodeFeedCosts    finding.Code = "XPD-D042"
	CodeRepository   finding.Code = "XPD-D043"
	CodeBackup       finding.Code = "XPD-D044"
	CodeWALWaits     finding.Code = "XPD-D045"
	CodeRestoreTest  finding.Code = "XPD-D046"
	CodeKit          finding.Code = "XPD-D047"
	CodeWeakKeys     finding.Code = "XPD-D048"
	CodeSlowStandby  finding.Code = "XPD-D051"
	CodePool         finding.Code = "XPD-D052"
	CodeWayBack      finding.Code = "XPD-D054"
	CodeWALMissing   finding.Code = "XPD-D055"
	CodeWALGap       finding.Code = "XPD-D056"
	CodeMD5Password  finding.Code = "XPD-D058" //nolint:gosec // a finding code, not a password
	CodePlannedPause finding.Code = "XPD-D059"
)

// causes lists the codes of root causes, which sort before other findings of the same severity.
var causes = []finding.Code{CodeNoWrites, CodePlannedPause, CodeCertificate, CodeNoLeader, CodeHeld, CodePaused, CodeFenced, CodeNode} //nolint:gochecknoglobals // a constant

func rankCode(c finding.Code) int {
	if i := slices.Index(causes, c); i >= 0 {
		return i
	}
	return len(causes)
}

func threatensWrites(f finding.Finding) bool {
	return slices.Contains([]finding.Code{
		CodeFewVoters, CodePaused, CodeNode, CodeNotSpare, CodeFenced, CodeUnready,
		CodeLacks, CodeCertificate,
	}, f.Code)
}

// AboutWrites returns the most urgent findings that need an operator. These are the critical findings or, if there are
// none, the warnings that one more fault would block writes or, failing that, all warnings.
func AboutWrites(fs []finding.Finding) []finding.Finding {
	for _, matches := range []func(finding.Finding) bool{
		func(f finding.Finding) bool { return f.Severity == finding.SeverityCritical },
		func(f finding.Finding) bool { return f.Severity == finding.SeverityWarning && threatensWrites(f) },
		func(f finding.Finding) bool { return f.Severity == finding.SeverityWarning },
	} {
		if out := slices.DeleteFunc(slices.Clone(fs), func(f finding.Finding) bool { return !matches(f) }); len(out) > 0 {
			return out
		}
	}
	return nil
}

// SortFindings sorts findings by severity. Within a severity, root causes come first, and the rest is ordered by code
// and node.
func SortFindings(fs []finding.Finding) {
	slices.SortStableFunc(fs, func(a, b finding.Finding) int {
		return cmp.Or(
			finding.CompareSeverities(a.Severity, b.Severity),
			cmp.Compare(rankCode(a.Code), rankCode(b.Code)),
			cmp.Compare(a.Code, b.Code),
			cmp.Compare(a.Node, b.Node),
		)
	})
}
