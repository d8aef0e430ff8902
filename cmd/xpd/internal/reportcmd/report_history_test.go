package reportcmd

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/report/content"
)

func TestReport_historyCSVNamesMissingMonths(t *testing.T) {
	t.Parallel()
	const warning = "the events of 2026-06 were archived or deleted"
	for _, isDecimal := range []bool{false, true} {
		var stdout, stderr strings.Builder
		c := Report{CSV: true, Decimal: isDecimal}
		err := c.printHistory(command.Streams{Out: &stdout, Err: &stderr}, content.History{Warnings: []string{warning}})
		if err != nil || stderr.String() != "warning: "+warning+"\n" || strings.Contains(stdout.String(), warning) {
			t.Errorf("stdout is %q and stderr is %q, want the warning only on stderr: %v", stdout.String(), stderr.String(), err)
		}
	}
}
