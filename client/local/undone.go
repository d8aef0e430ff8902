package local

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// listUndone describes the flags and experiments that have a lower version in after than in before. The cluster has no record of
// changes that it has lost, so only its clients can name them.
func listUndone(before, after *experiment.Portable) (undone []string) {
	earlier := listRevisions(before)
	for name, now := range listRevisions(after) {
		if was := earlier[name]; now.version < was.version {
			text := fmt.Sprintf("%s went from version %d back to %d", name, was.version, now.version)
			if was.switchedOff && !now.switchedOff {
				text += " and lost its kill switch"
			}
			undone = append(undone, text)
		}
	}
	slices.Sort(undone)
	return undone
}

type revision struct {
	version     int64
	switchedOff bool
}

func listRevisions(p *experiment.Portable) map[string]revision {
	revisions := map[string]revision{}
	for _, f := range p.Flags {
		revisions["flag "+f.Key] = revision{f.Version, f.SwitchedOff}
	}
	for _, e := range p.Experiments {
		revisions["experiment "+e.Key] = revision{e.Version, e.SwitchedOff}
	}
	return revisions
}
