package pgcluster

// Snapshot describes which transactions a standby had replayed.
//
//openapi:name TransactionSnapshot
type Snapshot struct {
	Oldest uint64 `json:"oldest"` // All transactions with a lower ID had ended.
	Next   uint64 `json:"next"`   // No transaction with this or a higher ID had ended.
}

// Fork records the choice of a primary that may lack acknowledged commits. See docs/internals/decisions/lost-writes.md.
type Fork struct {
	Timeline Timeline `json:"timeline"`         // The timeline of the chosen node.
	Opened   Timeline `json:"opened,omitempty"` // The timeline that then accepted clients. It is absent until a primary opens.
	Replayed LSN      `json:"replayed"`         // The snapshot includes no WAL beyond this position.
	Snapshot Snapshot `json:"snapshot"`
}

// LostHistory describes the transactions of a node that the cluster's history lacks.
type LostHistory struct {
	From Position // where the node's WAL leaves the cluster's history
	// All transactions from Snapshot.Next on may be lost. Those between Oldest and Next are lost unless the cluster has their commits.
	Snapshot Snapshot
}

// minRecordBytes is the size of a WAL record's header.
const minRecordBytes = 24

// FindLostHistory returns the lost transactions of a node whose WAL leaves the cluster's history at from. It returns false if no fork
// explains that divergence, which then contains no acknowledged commit.
func FindLostHistory(forks []Fork, from Position) (lost LostHistory, found bool) {
	for _, f := range forks {
		if from.Timeline < f.Timeline || f.Opened != 0 && from.Timeline >= f.Opened {
			continue
		}
		s := f.Snapshot
		if f.Replayed > from.LSN { // The node has reused the IDs that occur in this WAL. Each of these IDs needs at least one record.
			s.Next -= min(s.Next, uint64(f.Replayed-from.LSN)/minRecordBytes+1)
		}
		if found {
			s = Snapshot{Oldest: min(s.Oldest, lost.Snapshot.Oldest), Next: min(s.Next, lost.Snapshot.Next)}
		}
		lost, found = LostHistory{From: from, Snapshot: Snapshot{Oldest: min(s.Oldest, s.Next), Next: s.Next}}, true
	}
	return lost, found
}
