package agent

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestDescribeSite_streamsOnlyOnTheCurrentTimeline(t *testing.T) {
	t.Parallel()
	promotedTwice := pgcluster.Lineage{{Parent: 1, At: 50, Child: 2}, {Parent: 2, At: 70, Child: 3}}
	for _, tt := range []struct {
		lineage         pgcluster.Lineage
		flushed         pgcluster.LSN
		streaming, want bool
	}{
		{nil, 10, true, true},
		{promotedTwice, 50, true, false},
		{promotedTwice, 70, true, false},
		{promotedTwice, 71, false, false},
		{promotedTwice, 71, true, true},
	} {
		r := pgcluster.Report{Lineage: tt.lineage, Senders: []pgcluster.Sender{{Node: pgcluster.OtherSite, Streaming: tt.streaming, Flushed: tt.flushed}}}
		if describeSite(&r, nil); r.Site.Sender.Streaming != tt.want {
			t.Errorf("%+v: the site streams: %t", tt, r.Site.Sender.Streaming)
		}
	}
}
