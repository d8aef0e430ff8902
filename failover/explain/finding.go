package explain

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Code names a kind of finding for monitoring. What a code means never changes.
type Code string

// Codes of findings.
const (
	CodeNoWrites     Code = "XPD-D001"
	CodeNoLeader     Code = "XPD-D002"
	CodeFewVoters    Code = "XPD-D003"
	CodeNotVoting    Code = "XPD-D004"
	CodeLeaderPlace  Code = "XPD-D005"
	CodePaused       Code = "XPD-D006"
	CodeHeld         Code = "XPD-D007"
	CodeNode         Code = "XPD-D008"
	CodeNotSpare     Code = "XPD-D009"
	CodeBehind       Code = "XPD-D010"
	CodeReplay       Code = "XPD-D011"
	CodeDisk         Code = "XPD-D012"
	CodeNoConnection Code = "XPD-D013"
	CodeNoWAL        Code = "XPD-D014"
	CodeLease        Code = "XPD-D015"
	CodePending      Code = "XPD-D016"
	CodeRefused      Code = "XPD-D017"
	CodeOverridden   Code = "XPD-D018"
	CodeWeak         Code = "XPD-D019"
	CodeLogicalSlot  Code = "XPD-D020"
	CodeSetAside     Code = "XPD-D021"
	CodeNoAnswer     Code = "XPD-D022"
	CodeUnheard      Code = "XPD-D023"
	CodeUnreached    Code = "XPD-D024"
	CodeOldState     Code = "XPD-D025"
	CodeClock        Code = "XPD-D026"
	CodeAbsent       Code = "XPD-D027"
	CodeFenced       Code = "XPD-D028"
	CodeUncopied     Code = "XPD-D029"
	CodeUnready      Code = "XPD-D030"
	CodeSlotWAL      Code = "XPD-D031"
	CodeTLS          Code = "XPD-D032"
	CodeArchive      Code = "XPD-D033"
	CodeCrowd        Code = "XPD-D034"
	CodeCollation    Code = "XPD-D035"
	CodeDamaged      Code = "XPD-D036"
	CodeLacks        Code = "XPD-D037"
	CodeOutdated     Code = "XPD-D038"
	CodeCertificate  Code = "XPD-D039"
	CodeLock         Code = "XPD-D040"
	CodeSlotLost     Code = "XPD-D041"
	CodeFeedCosts    Code = "XPD-D042"
	CodeRepository   Code = "XPD-D043"
	CodeBackup       Code = "XPD-D044"
	CodeWALWaits     Code = "XPD-D045"
	CodeRestoreTest  Code = "XPD-D046"
	CodeKit          Code = "XPD-D047"
	CodeWeakKeys     Code = "XPD-D048"
	CodeUntold       Code = "XPD-D049"
	CodeSink         Code = "XPD-D050"
	CodeSlowStandby  Code = "XPD-D051"
	CodePool         Code = "XPD-D052"
	CodeFeed         Code = "XPD-D053"
	CodeWayBack      Code = "XPD-D054"
)

// causes are the codes of what leads to other findings. They come first among findings of
// one severity.
var causes = []Code{CodeNoWrites, CodeCertificate, CodeNoLeader, CodeHeld, CodePaused, CodeFenced, CodeNode} //nolint:gochecknoglobals // a constant

func (c Code) rank() int {
	if i := slices.Index(causes, c); i >= 0 {
		return i
	}
	return len(causes)
}

// Severity says how soon a finding wants a person.
type Severity string

// Severities, from bad to good.
const (
	SeverityCritical Severity = "critical" // now
	SeverityWarning  Severity = "warning"  // today
	SeverityNotice   Severity = "notice"   // nothing is wrong
)

func (s Severity) rank() int {
	return slices.Index([]Severity{SeverityCritical, SeverityWarning, SeverityNotice}, s)
}

// Finding is something that a person should know, and what to do about it.
type Finding struct {
	Code     Code             `json:"code"`
	Severity Severity         `json:"severity"`
	Node     pgcluster.NodeID `json:"node,omitempty"` // that it is about, if it is about one
	Problem  string           `json:"problem"`
	Do       string           `json:"do"`
}

func (f Finding) stopsWrites() bool {
	return slices.Contains([]Code{
		CodeFewVoters, CodePaused, CodeNode, CodeNotSpare, CodeFenced, CodeUnready,
		CodeLacks, CodeCertificate,
	}, f.Code)
}

// AboutWrites returns the worst of the findings that want a person: all critical ones, or else
// those that would make writes wait after one more fault, or else every warning.
func AboutWrites(fs []Finding) []Finding {
	for _, tells := range []func(Finding) bool{
		func(f Finding) bool { return f.Severity == SeverityCritical },
		func(f Finding) bool { return f.Severity == SeverityWarning && f.stopsWrites() },
		func(f Finding) bool { return f.Severity == SeverityWarning },
	} {
		if out := slices.DeleteFunc(slices.Clone(fs), func(f Finding) bool { return !tells(f) }); len(out) > 0 {
			return out
		}
	}
	return nil
}

// Verdict sums sorted findings up: ok, warning or critical.
func Verdict(fs []Finding) string {
	if len(fs) == 0 || fs[0].Severity == SeverityNotice {
		return "ok"
	}
	return string(fs[0].Severity)
}

// SortFindings puts the worst first; of those alike, causes before what follows from them,
// and the rest in the order of their codes.
func SortFindings(fs []Finding) {
	slices.SortStableFunc(fs, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(a.Severity.rank(), b.Severity.rank()),
			cmp.Compare(a.Code.rank(), b.Code.rank()),
			cmp.Compare(a.Code, b.Code),
			cmp.Compare(a.Node, b.Node),
		)
	})
}
