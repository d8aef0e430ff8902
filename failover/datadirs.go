package failover

import (
	"fmt"
	"maps"

	"github.com/xpd-platform/xpd/pgcluster"
)

// recordDataDirs records the ID of each member's data directory. A node reports a different ID only after an operator
// has confirmed that the old directory is lost.
func (d *draft) recordDataDirs() {
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		known := d.s.Folders[m.ID]
		if !ok || r.Folder == "" || r.Folder == known {
			continue
		}
		folders := map[pgcluster.NodeID]string{}
		maps.Copy(folders, d.s.Folders)
		folders[m.ID] = r.Folder
		maps.DeleteFunc(folders, func(id pgcluster.NodeID, _ string) bool { _, member := d.s.Member(id); return !member })
		d.s.Folders = folders
		if known != "" {
			d.record(Event{
				At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "replaced", Node: m.ID,
				Reason: fmt.Sprintf("its folder %s is lost, as people said; it starts with an empty one, %s", known, r.Folder),
			})
		}
	}
}
