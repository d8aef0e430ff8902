package daemon

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
)

func TestClassifyTerm(t *testing.T) {
	t.Parallel()
	epochs := []failover.Epoch{{Epoch: 1, Timeline: 1}, {Epoch: 3, Timeline: 2}, {Epoch: 4, Timeline: 3}}
	lostIn := func(epoch uint64) []failover.Event {
		return []failover.Event{{Epoch: epoch, Lost: &failover.DataLoss{}}}
	}
	for name, tt := range map[string]struct {
		state failover.State
		want  outbox.Past
	}{
		"a failover":                   {failover.State{Epochs: epochs, History: []failover.Event{{Epoch: 4}}}, outbox.Kept},
		"one that lost data":           {failover.State{Epochs: epochs, History: lostIn(4)}, outbox.TakenBack},
		"a restore":                    {failover.State{Epochs: epochs, Restored: 4}, outbox.TakenBack},
		"both before the term":         {failover.State{Epochs: epochs, History: lostIn(3), Restored: 3}, outbox.Kept},
		"a new cluster from a backup":  {failover.State{Epochs: []failover.Epoch{{Epoch: 3, Timeline: 7}}}, outbox.Foreign},
		"a site switchover":            {failover.State{Lineage: pgcluster.Lineage{{Parent: 2, Child: 3}}, Site: &failover.Site{}}, outbox.Kept},
		"a forced promotion of a site": {failover.State{Lineage: pgcluster.Lineage{{Parent: 2, Child: 103}}, Site: &failover.Site{LossBefore: 103}}, outbox.TakenBack},
	} {
		if got := classifyTerm(tt.state, outbox.Term{Epoch: 3, Timeline: 2}); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}

func TestSinkOpener_rejectsNodeDirectory(t *testing.T) {
	t.Parallel()
	own := t.TempDir()
	o := sinkOpener{credentialsFile: filepath.Join(own, "keys"), nodeDirs: []string{own, ""}}
	if _, err := o.open(t.Context(), pipeline.Sink{To: own + "/../" + filepath.Base(own) + "/lake"}); err == nil || !strings.Contains(err.Error(), "own directory") {
		t.Errorf("a sink in the node directory: %v", err)
	}
}
