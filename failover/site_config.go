package failover

import (
	"cmp"
	"maps"
	"reflect"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SharedConfig is the part of the cluster state that a standby site copies from the active site. It contains token hashes, so
// only nodes may read it.
//
//openapi:schema {"type": "object"}
type SharedConfig struct {
	Mode     Mode              `json:"mode,omitempty"`
	Postgres map[string]string `json:"postgres,omitempty"`
	Roster   *pgcluster.Roster `json:"roster,omitempty"`
	HBA      *pgcluster.HBA    `json:"hba,omitempty"`
	Backups  *Backups          `json:"backups,omitempty"`

	LogicalSlots *LogicalSlots `json:"logical_slots,omitempty"` // The slots that a takeover loses, and the slots that are already lost.
}

func sharedConfigOf(s State) SharedConfig {
	return SharedConfig{
		Mode: s.Settings.Mode, Postgres: s.Settings.Postgres, Roster: s.Roster, HBA: s.HBA, Backups: sharedBackups(s), LogicalSlots: sharedLogicalSlots(s),
	}
}

// sharedLogicalSlots returns the record of logical slots without its epoch, which has no meaning in the other site.
func sharedLogicalSlots(s State) *LogicalSlots {
	if s.LogicalSlots == nil {
		return nil
	}
	return &LogicalSlots{Names: s.LogicalSlots.Names, Lost: s.LogicalSlots.Lost}
}

// sharedBackups returns the backup state without the work in progress, which belongs to one site's nodes.
func sharedBackups(s State) *Backups {
	if s.Backups == nil {
		return nil
	}
	b := *s.Backups
	b.Job, b.Proposed = nil, nil
	return &b
}

func (c SharedConfig) equal(o SharedConfig) bool {
	return cmp.Or(c.Mode, ModeProtect) == cmp.Or(o.Mode, ModeProtect) && maps.Equal(c.Postgres, o.Postgres) && c.HBA.Equal(o.HBA) &&
		reflect.DeepEqual(c.Roster, o.Roster) && reflect.DeepEqual(c.Backups, o.Backups) && reflect.DeepEqual(c.LogicalSlots, o.LogicalSlots)
}

// copySharedConfig adopts the configuration of the other site.
func (d *draft) copySharedConfig(peer SiteReport) {
	if peer.Shared == nil {
		return
	}
	c := *peer.Shared
	// Raft cannot unset these two values. Only a former active site can have a value that the other site lacks.
	if c.Roster == nil && d.s.Roster != nil {
		c.Roster = &pgcluster.Roster{}
	}
	if c.HBA == nil {
		c.HBA = d.s.HBA
	}
	if c.equal(sharedConfigOf(d.s)) {
		return
	}
	before := d.s.Config()
	d.s.Settings.Mode, d.s.Settings.Postgres, d.s.Roster, d.s.HBA, d.s.Backups = c.Mode, c.Postgres, c.Roster, c.HBA, c.Backups
	d.s.LogicalSlots, d.s.Site.Copied = c.LogicalSlots, peer.stamp()
	for _, run := range backupsOf(d.s).Runs { // The schedule orders jobs by their IDs.
		d.s.Ops = max(d.s.Ops, run.ID)
	}
	if !before.Equal(d.s.Config()) {
		d.s.Settings.Version = d.highestConfigVersion() + 1
	}
}
