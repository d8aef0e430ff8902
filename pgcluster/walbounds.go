package pgcluster

// WALBounds holds the limits on the WAL that a node keeps, in megabytes.
type WALBounds struct {
	Slot       uint64 // max_slot_wal_keep_size: the WAL that an absent consumer may retain
	Checkpoint uint64 // max_wal_size; a standby keeps up to 1.5 times as much
	Keep       uint64 // wal_keep_size: for consumers without a slot, such as a backup

	// Largest is the highest value to which Checkpoint could be raised on this disk.
	Largest uint64
}

// FitWAL returns the limits for a disk of the given size in bytes, where 0 means unknown. WAL may use half of a disk
// that it shares with the data, or four fifths if dedicated is true because the disk holds only WAL. On a large disk, the limits
// grow with the disk. The limits ignore free space, so that the settings stay stable.
func FitWAL(disk uint64, dedicated bool) WALBounds {
	const (
		slot, checkpoint, keep = 2 << 10, 1 << 10, 512 // the limits on a disk of medium size
		needed                 = slot + checkpoint*3/2 // the space that those limits need
		minimum                = 128                   // twice the largest WAL segment size in common use
		maxCheckpoint          = 8 << 10               // Crash recovery replays up to this much WAL.
	)
	available, raisedSlot, raisedCheckpoint := disk/2>>20, disk/20>>20, disk/50>>20
	switch {
	case disk == 0:
		available = needed
	case dedicated:
		available, raisedSlot, raisedCheckpoint = disk/10*8>>20, disk/10*4>>20, disk/10>>20
	}
	fit := func(mb uint64) uint64 { return min(mb, max(mb*available/needed, minimum)) }
	b := WALBounds{Slot: fit(slot), Checkpoint: fit(checkpoint), Keep: fit(keep)}
	if available >= needed {
		b.Slot, b.Checkpoint = max(slot, raisedSlot), min(max(checkpoint, raisedCheckpoint), maxCheckpoint)
	}
	b.Largest = max(b.Checkpoint, (available-min(available, b.Slot))*2/3)
	return b
}
