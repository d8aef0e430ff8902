package tuning

import (
	"fmt"
	"slices"
	"strconv"
)

// recommendDisks recommends mount options and block device settings.
func recommendDisks(h Host) []Recommendation {
	var out []Recommendation
	for _, d := range h.Disks {
		for _, r := range slices.Concat(d.recommendMountOptions(), d.recommendQueueSettings()) {
			r.Name, r.Group, r.Percentile, r.Confidence = fmt.Sprintf("%s (%s)", r.Name, d.Use), Disks, "p99", Documented
			out = append(out, r)
		}
	}
	return out
}

func (d Disk) recommendMountOptions() []Recommendation {
	var out []Recommendation
	add := func(name, current, proposed, reason string) {
		out = append(out, Recommendation{Name: name, Current: current, Proposed: proposed, Takes: Remount, Reason: reason, Source: "mount(8), ext4(5)"})
	}
	if !slices.Contains(d.Options, "noatime") {
		add("atime", "on", "noatime", "without noatime, reading a file causes a write to update the file's access time")
	}
	if slices.Contains(d.Options, "discard") {
		add("discard", "on", "off, with fstrim.timer", "with discard, every file deletion sends a TRIM to the disk immediately; fstrim.timer trims only once a week")
	}
	if slices.Contains(d.Options, "nobarrier") || slices.Contains(d.Options, "barrier=0") {
		add("barrier", "off", "on", "without write barriers, a power failure can lose acknowledged commits")
	}
	return out
}

func (d Disk) recommendQueueSettings() []Recommendation {
	const maxReadAhead, defaultReadAhead = 512, 128 // kB
	var out []Recommendation
	add := func(name, current, proposed, reason string) {
		out = append(out, Recommendation{Name: name, Current: current, Proposed: proposed, Takes: Udev, Reason: reason, Source: "the kernel's manual, block"})
	}
	switch {
	case d.Kind == DiskRotating && d.Scheduler == "none":
		add("scheduler", d.Scheduler, "mq-deadline", "mq-deadline reduces seeks on a rotating disk, and limits how long a read waits behind writes")
	case d.Kind == DiskRotating && d.Scheduler == "bfq":
		add("scheduler", d.Scheduler, "mq-deadline", "bfq gives every process a fair share of the disk, so commits wait for the I/O of other processes")
	case d.Scheduler == "bfq":
		add("scheduler", d.Scheduler, "none", "the device orders its requests better than the bfq scheduler does")
	}
	if d.Kind == DiskFlash && d.ReadAhead > maxReadAhead {
		add("read_ahead_kb", strconv.Itoa(d.ReadAhead), strconv.Itoa(defaultReadAhead),
			"a large read-ahead makes random reads load unneeded data, which evicts useful pages from the cache")
	}
	return out
}
