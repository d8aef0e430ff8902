package failover

import (
	"fmt"
	"maps"

	"github.com/xpd-platform/xpd/pgcluster"
)

// recordDataDirs records in State.Folders the ID of each member's node directory, which holds its data and its Raft votes. A node reports
// a different ID only after an operator has confirmed that the old directory is lost.
func (d *draft) recordDataDirs() {
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		known := d.s.Folders[m.ID]
		if !ok || r.Folder == "" || r.Folder == known {
			continue
		}
		dirs := map[pgcluster.NodeID]string{}
		maps.Copy(dirs, d.s.Folders)
		dirs[m.ID] = r.Folder
		maps.DeleteFunc(dirs, func(id pgcluster.NodeID, _ string) bool { _, member := d.s.Member(id); return !member })
		d.s.Folders = dirs
		if known != "" {
			d.record(Event{
				At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "replaced", Node: m.ID,
				Reason: fmt.Sprintf("an operator confirmed that node directory %s is lost; the node starts with the empty directory %s", known, r.Folder),
			})
		}
	}
}
