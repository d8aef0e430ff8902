package pgcluster

// WALBounds say how much WAL a node keeps, in megabytes.
type WALBounds struct {
	Slot       uint64 // max_slot_wal_keep_size: what a reader that is away may hold back
	Checkpoint uint64 // max_wal_size; a standby has half as much again before it lets go
	Keep       uint64 // wal_keep_size: for who has no slot, such as a backup

	// Largest is what Checkpoint could be raised to on this disk.
	Largest uint64
}

// FitWAL returns the bounds for a disk of so many bytes, 0 if that is not known. WAL takes at
// most half of one that it shares with the data, and four fifths of its own. The size alone
// counts, so that settings do not change all the time.
func FitWAL(disk uint64, own bool) WALBounds {
	const (
		slot, checkpoint, keep = 2 << 10, 1 << 10, 512
		all                    = slot + checkpoint*3/2
		least                  = 128 // twice the largest segment that is in use
	)
	room := disk / 2 >> 20
	switch {
	case disk == 0:
		room = all
	case own:
		room = disk / 10 * 8 >> 20
	}
	fit := func(mb uint64) uint64 { return min(mb, max(mb*room/all, least)) }
	b := WALBounds{Slot: fit(slot), Checkpoint: fit(checkpoint), Keep: fit(keep)}
	b.Largest = max(b.Checkpoint, (room-min(room, b.Slot))*2/3)
	return b
}
