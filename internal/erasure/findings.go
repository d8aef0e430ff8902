package erasure

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/finding"
)

// Findings returns the current problems with the ledger. It does not block.
func (s *Syncer) Findings() (findings []finding.Finding) {
	add := func(state *status) {
		if f := state.Load(); f != nil {
			findings = append(findings, *f)
		}
	}
	add(&s.databaseStatus)
	add(&s.fileStatus)
	for i := range s.repositoryStatus {
		add(&s.repositoryStatus[i])
	}
	return findings
}

// reportCopy records the outcome of an update of the ledger in place.
func (s *Syncer) reportCopy(state *status, place string, err error) {
	if err == nil {
		state.Store(nil)
		return
	}
	previous := state.Swap(&finding.Finding{
		Code: codeNotCopied, Severity: finding.SeverityWarning,
		Problem: fmt.Sprintf("cannot update the erasure ledger in %s, so a restore could bring back recently erased users: %.300s", place, err),
		Do:      "fix the cause of the error; xpd retries automatically",
	})
	if previous == nil {
		s.o.Logger.Warn("could not update the erasure ledger, will retry", "place", place, "error", err)
	}
}

func (s *Syncer) reportUnapplied(severity finding.Severity, problem string) {
	s.databaseStatus.Store(&finding.Finding{
		Code: codeNotApplied, Severity: severity, Problem: problem,
		Do: "wait, and fix the cause of any error; xpd retries automatically",
	})
}
