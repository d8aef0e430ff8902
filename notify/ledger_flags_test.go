package notify_test

import (
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/notify"
)

func TestLedger_flagChangesDisplaceNoSubject(t *testing.T) {
	t.Parallel()
	l := notify.Ledger{}.Add(notify.Message{Kind: notify.KindAnswer, Experiment: "a", Subject: "experiment/a/answer/1"}, nil)
	for i := range 1200 {
		l = l.Add(notify.Message{Kind: notify.KindFlagChanged, Subject: "flag/f/" + strconv.Itoa(i)}, nil)
	}
	if _, known := l.Last("experiment/a/answer/1"); !known {
		t.Error("the ledger forgot the experiment's message, which would be sent again")
	}
}
