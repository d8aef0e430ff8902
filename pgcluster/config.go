package pgcluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Config is the cluster-wide configuration. Every node applies the configuration as soon as it arrives, without waiting
// for a command (an [Order]) from the Raft leader.
type Config struct {
	Version  uint64            `json:"version"` // increases with every change to the other fields
	Members  []Member          `json:"members,omitempty"`
	Settings map[string]string `json:"settings,omitempty"` // PostgreSQL settings for all nodes
	Archive  Archiving         `json:"archive,omitempty"`
	HBA      *HBA              `json:"hba,omitempty"`    // nil until an operator first changes the rules
	Remote   []Member          `json:"remote,omitempty"` // the nodes of the other site
}

// Archiving is the state of WAL archiving to the backup repositories. It is empty if archiving was never enabled.
type Archiving string

// Archiving states. After ArchivingEnded, PostgreSQL's archiver keeps running until the next restart.
const (
	ArchivingOn    Archiving = "on"
	ArchivingEnded Archiving = "ended"
)

// Equal reports whether c and o are equal, ignoring Version.
func (c Config) Equal(o Config) bool {
	return slices.Equal(c.Members, o.Members) && maps.Equal(c.Settings, o.Settings) && c.Archive == o.Archive && c.HBA.Equal(o.HBA) &&
		slices.Equal(c.Remote, o.Remote)
}

const slotPrefix = "xpd_"

// SlotName returns the name of the physical replication slot through which node streams from the primary of epoch. A
// primary has only the slots of its own epoch, so a standby that follows an order from another epoch cannot stream from
// it. A slot serves one walsender at a time, so a reconnecting standby never confirms a commit twice.
func SlotName(epoch uint64, node NodeID) string {
	return fmt.Sprintf("%s%d_%s", slotPrefix, epoch, node.encodeForSlot())
}

// ParseSlotName is the inverse of SlotName.
func ParseSlotName(name string) (epoch uint64, node NodeID, ok bool) {
	rest, found := strings.CutPrefix(name, slotPrefix)
	number, id, hasNode := strings.Cut(rest, "_")
	if !found || !hasNode {
		return 0, "", false
	}
	node = decodeSlotNode(id)
	if _, err := fmt.Sscanf(number, "%d", &epoch); err != nil || SlotName(epoch, node) != name {
		return 0, "", false
	}
	return epoch, node, true
}
