package explain

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/internal/finding"
)

// The codes of the findings about the cluster. Other features declare their own codes.
const (
	CodeNoWrites     finding.Code = "XPD-D001" // Writes are blocked, other than by a planned pause.
	CodeNoLeader     finding.Code = "XPD-D002" // The node is not in contact with a Raft leader.
	CodeFewVoters    finding.Code = "XPD-D003" // Raft has a bare majority or no majority.
	CodeNotVoting    finding.Code = "XPD-D004" // A node is not a Raft voter.
	CodeLeaderPlace  finding.Code = "XPD-D005" // The Raft leader is on the primary's host.
	CodePaused       finding.Code = "XPD-D006" // Automatic failover is paused.
	CodeHeld         finding.Code = "XPD-D007" // A failover is needed but has not started.
	CodeNode         finding.Code = "XPD-D008" // A node is unreachable or unhealthy.
	CodeNotSpare     finding.Code = "XPD-D009" // The failure of this node would block writes.
	CodeBehind       finding.Code = "XPD-D010" // A standby is too much WAL behind the primary.
	CodeReplay       finding.Code = "XPD-D011" // A standby's replay lag is high.
	CodeDisk         finding.Code = "XPD-D012" // Disk space is low.
	CodeNoConnection finding.Code = "XPD-D013" // PostgreSQL accepts no connections.
	CodeNoWAL        finding.Code = "XPD-D014" // A disk is stalled or rejects writes.
	CodeLease        finding.Code = "XPD-D015" // A node has no node lease.
	CodePending      finding.Code = "XPD-D016" // Settings are pending a restart.
	CodeRefused      finding.Code = "XPD-D017" // PostgreSQL has rejected settings.
	CodeOverridden   finding.Code = "XPD-D018" // xpd has reverted manual changes to its settings or roles.
	CodeWeak         finding.Code = "XPD-D019" // A role or database commits without waiting for a standby.
	CodeLogicalSlot  finding.Code = "XPD-D020" // Logical slots would be lost with this node.
	CodeSetAside     finding.Code = "XPD-D021" // A node has saved diverged WAL.
	CodeNoAnswer     finding.Code = "XPD-D022" // A node does not respond to pgctl.
	CodeUnheard      finding.Code = "XPD-D023" // Other nodes cannot reach a node's xpd.
	CodeUnreached    finding.Code = "XPD-D024" // Other nodes cannot connect to a node's PostgreSQL.
	CodeOldState     finding.Code = "XPD-D025" // A node is on an older epoch than the other nodes.
	CodeClock        finding.Code = "XPD-D026" // A node's clock is skewed.
	CodeAbsent       finding.Code = "XPD-D027" // A node is in maintenance or being recloned.
	CodeFenced       finding.Code = "XPD-D028" // A node is fenced.
	CodeUncopied     finding.Code = "XPD-D029" // A standby needs a restart to copy logical slots.
	CodeUnready      finding.Code = "XPD-D030" // A failover or switchover would fail on this node.
	CodeSlotWAL      finding.Code = "XPD-D031" // A replication slot retains much WAL or has lost WAL.
	CodeTLS          finding.Code = "XPD-D032" // A node has rejected the files in its TLS directory.
	CodeArchive      finding.Code = "XPD-D033" // WAL archiving is failing.
	CodeCrowd        finding.Code = "XPD-D034" // All connections for applications are in use.
	CodeCollation    finding.Code = "XPD-D035" // The host's collation version has changed.
	CodeDamaged      finding.Code = "XPD-D036" // The control file is missing or unreadable.
	CodeLacks        finding.Code = "XPD-D037" // A host is missing a locale or a library.
	CodeOutdated     finding.Code = "XPD-D038" // The installed PostgreSQL version is not the running version.
	CodeCertificate  finding.Code = "XPD-D039" // A node's certificate expires soon or has expired.
	CodeLock         finding.Code = "XPD-D040" // Sessions have waited long for a lock.
	CodeSlotLost     finding.Code = "XPD-D041" // A logical slot was lost in a change of primary.
	CodeFeedCosts    finding.Code = "XPD-D042" // Settings for logical slots are on and have side effects.
	CodeRepository   finding.Code = "XPD-D043" // A node cannot use the backup repository.
	CodeBackup       finding.Code = "XPD-D044" // A backup has failed, is overdue or is followed by a WAL gap.
	CodeWALWaits     finding.Code = "XPD-D045" // Much WAL is queued for the backup repository.
	CodeRestoreTest  finding.Code = "XPD-D046" // The restore test has failed, is overdue or cannot run.
	CodeKit          finding.Code = "XPD-D047" // The recovery bundle was never saved or is out of date.
	CodeWeakKeys     finding.Code = "XPD-D048" // pgBackRest could generate weak encryption keys.
	CodeSlowStandby  finding.Code = "XPD-D051" // A standby is slow to confirm commits.
	CodePool         finding.Code = "XPD-D052" // A node's connection pool is exhausted.
	CodeWayBack      finding.Code = "XPD-D054" // A major upgrade still keeps the old version for a rollback.
	CodeWALMissing   finding.Code = "XPD-D055" // A repository cannot restore the current data.
	CodeWALGap       finding.Code = "XPD-D056" // A repository cannot restore a past period.
	CodeUnlogged     finding.Code = "XPD-D089" // A change of primary would empty unlogged tables.
	// CodeMD5Password means that roles cannot log in because their passwords are MD5 hashes.
	CodeMD5Password  finding.Code = "XPD-D058" //nolint:gosec // a finding code, not a password
	CodePlannedPause finding.Code = "XPD-D059" // Writes are paused for a major upgrade, a rollback or a restore.
)

// rootCauses lists the codes that sort before other findings of the same severity, in this order.
var rootCauses = []finding.Code{ //nolint:gochecknoglobals // a constant
	CodeNoWrites, CodePlannedPause, CodeCertificate, CodeNoLeader, CodeHeld, CodePaused, CodeFenced, CodeNode,
}

// rankCode returns the sort key of a code. All codes that are not root causes share the highest key.
func rankCode(c finding.Code) int {
	if i := slices.Index(rootCauses, c); i >= 0 {
		return i
	}
	return len(rootCauses)
}

// threatensWrites reports whether f describes a condition in which one more fault could block writes.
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
