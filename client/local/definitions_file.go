package local

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/cachefile"
)

// touchInterval is how often the file's modification time records that the definitions are still current.
const touchInterval = time.Minute

// definitionsFile caches the latest definitions in Options.Folder, for a process that starts during an outage.
type definitionsFile struct {
	*cachefile.File[experiment.CachedDefinitions]

	// Only the goroutine that renews the lease uses these fields.
	latest      experiment.CachedDefinitions
	confirmedAt time.Time
}

// loadView returns a view of the cached definitions, or nil if there are no usable definitions. The view has no lease, so it
// enrolls no unit.
func (f *definitionsFile) loadView(rules *ruleCache) (v *view) {
	f.Load(func(cached experiment.CachedDefinitions, savedAt time.Time) error {
		snap, err := rules.snapshot(cached)
		if err == nil {
			v = &view{snap: snap, lists: cached.Lists, since: time.Now(), renewedAt: savedAt, fromCache: true}
		}
		return err
	})
	return v
}

// confirm notes a successful renewal, with the ID lists that result from its grant.
func (f *definitionsFile) confirm(g experiment.Grant, lists experiment.ListHashes) {
	if g.Definitions != nil {
		f.latest = definitionsOf(g)
	} else if lists.Equal(f.latest.Lists) && time.Since(f.confirmedAt) < touchInterval {
		return
	}
	f.latest.Lists, f.confirmedAt = lists, time.Now()
	f.Save(f.latest)
}

func definitionsOf(g experiment.Grant) experiment.CachedDefinitions {
	return experiment.CachedDefinitions{Form: experiment.LeaseForm, Version: g.Version, Definitions: g.Definitions}
}
