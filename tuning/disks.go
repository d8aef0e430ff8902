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
	add := func(name, have, want, reason string) {
		out = append(out, Recommendation{Name: name, Current: have, Proposed: want, Takes: Remount, Reason: reason, Source: "mount(8), ext4(5)"})
	}
	if !slices.Contains(d.Options, "noatime") {
		add("atime", "on", "noatime", "without it reads write")
	}
	if slices.Contains(d.Options, "discard") {
		add("discard", "on", "off, with fstrim.timer", "each deleted file makes the disk busy at once, instead of once a week")
	}
	if slices.Contains(d.Options, "nobarrier") || slices.Contains(d.Options, "barrier=0") {
		add("barrier", "off", "on", "after a power cut commits are missing that were acknowledged")
	}
	return out
}

func (d Disk) recommendQueueSettings() []Recommendation {
	const maxReadAhead, defaultReadAhead = 512, 128 // kB
	var out []Recommendation
	add := func(name, have, want, reason string) {
		out = append(out, Recommendation{Name: name, Current: have, Proposed: want, Takes: Udev, Reason: reason, Source: "the kernel's manual, block"})
	}
	switch {
	case d.Kind == DiskRotating && d.Scheduler == "none":
		add("scheduler", d.Scheduler, "mq-deadline", "its head moves less, and no read waits for long behind writes")
	case d.Kind == DiskRotating && d.Scheduler == "bfq":
		add("scheduler", d.Scheduler, "mq-deadline", "a fair share for each process makes commits wait for the others")
	case d.Scheduler == "bfq":
		add("scheduler", d.Scheduler, "none", "the disk itself knows better what to do first")
	}
	if d.Kind == DiskFlash && d.ReadAhead > maxReadAhead {
		add("read_ahead_kb", strconv.Itoa(d.ReadAhead), strconv.Itoa(defaultReadAhead), "each random read brings that much read-ahead, which evicts pages that are in use")
	}
	return out
}
