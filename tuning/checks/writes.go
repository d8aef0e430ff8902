package checks

import (
	"fmt"
	"strconv"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

func writeChecks() []Check {
	return []Check{
		{Code: "archiving", Finds: "WAL that cannot be archived", primary: checkArchiving},
		{Code: "slot-wal", Finds: "inactive replication slots that retain WAL", primary: checkInactiveSlots},
		{Code: "replica-lag", Finds: "standbys with replication lag", primary: checkReplicationLag},
		{Code: "checkpoints", Finds: "checkpoints forced by max_wal_size", minAge: hour, primary: checkForcedCheckpoints},
		{Code: "session-writes", Finds: "backends that write dirty buffers themselves", minAge: hour, primary: checkBackendWrites},
		{Code: "wal-buffers", Finds: "commits that wait because the WAL buffers are full", minAge: hour, primary: checkWALBuffers},
		{Code: "wal-volume", Finds: "WAL that is mostly full-page writes", minAge: hour, primary: checkFullPageWrites},
		{Code: "standby-conflicts", Finds: "statements on standbys cancelled by recovery conflicts", minAge: day, node: checkRecoveryConflicts},
	}
}

func checkArchiving(f *collector, p Facts) {
	const minBacklog = 100 // the number of unarchived WAL files that counts as a backlog
	a := p.Server.Archive
	if a.LastFail == nil || a.LastDone != nil && a.LastDone.After(*a.LastFail) {
		if a.Ready >= minBacklog {
			f.add(Warning, fmt.Sprintf("%s are waiting to be archived: archiving is slower than PostgreSQL writes WAL", words.CountNoun(a.Ready, "WAL file")),
				"make archive_command faster; pgctl settings shows the command")
		}
		return
	}
	s := Warning
	if a.Ready >= minBacklog {
		s = Critical // Unarchived files accumulate until the disk is full.
	}
	f.add(s, fmt.Sprintf("archiving of the WAL file %s fails; %s; PostgreSQL never deletes unarchived WAL, and has accumulated %s so far",
		a.File, a.describeLastSuccess(), words.CountNoun(a.Ready, "file")),
		"fix the error of archive_command that PostgreSQL's log shows; or stop archiving with pgctl settings set archive_command=/bin/true "+
			"(or in xpd.yaml, if the command is set there), which makes point-in-time recovery impossible from then on")
}

// describeLastSuccess says when a file was last archived.
func (a Archive) describeLastSuccess() string {
	if a.LastDone != nil {
		return "the last file was archived at " + a.LastDone.UTC().Format("2006-01-02 15:04")
	}
	return "no file was ever archived"
}

func checkInactiveSlots(f *collector, p Facts) {
	for _, s := range p.Server.Slots {
		_, _, managedByXPD := pgcluster.ParseSlotName(s.Name)
		harmless := s.Retained < gib && s.Status != "lost" && s.Status != "unreserved"
		if managedByXPD || s.Active || harmless {
			continue
		}
		problem := fmt.Sprintf("retains %s of WAL for a consumer that is not connected", words.Size(s.Retained))
		if s.Status == "lost" {
			problem = "is unusable, because the WAL that its consumer needs was removed"
		}
		f.add(Warning, fmt.Sprintf("the replication slot %s %s", s.Name, problem),
			"start the slot's consumer, or drop the slot", fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", s.Name))
	}
}

func checkReplicationLag(f *collector, p Facts) {
	const minLagSeconds, minLagBytes = 5, 50 * mib
	for _, r := range p.Server.Receivers {
		if r.Lag < minLagSeconds || r.Behind < minLagBytes {
			continue
		}
		f.add(Warning, fmt.Sprintf("%s has a replication lag of %s, with %s of WAL to replay: reads on this standby are stale, "+
			"and a failover to it would be delayed by the lag", r.Name, formatSeconds(r.Lag), words.Size(r.Behind)),
			"check whether the standby's disk or CPU is saturated, or whether a long statement blocks replay: pgctl tune checks long-transaction")
	}
}

func checkForcedCheckpoints(f *collector, p Facts) {
	w := p.Server.Writer
	forcedShare := share(float64(w.Requested), float64(w.Requested+w.Timed))
	s := Notice
	switch {
	case w.Requested < 10 || forcedShare <= 0.1:
		return
	case forcedShare > 0.5:
		s = Warning
	}
	f.add(s, fmt.Sprintf("%s of %s were forced early, because the WAL reached max_wal_size (%s MB); each checkpoint slows down writes for a while",
		words.Percent(forcedShare), words.CountNoun(w.Requested+w.Timed, "checkpoint"), p.Server.Settings["max_wal_size"]),
		fmt.Sprintf("if there is enough disk space, run pgctl settings set max_wal_size=%dMB", 2*p.intSetting("max_wal_size")))
}

// intSetting returns the value of an integer setting, or 0.
func (n Facts) intSetting(name string) int64 {
	v, _ := strconv.ParseInt(n.Server.Settings[name], 10, 64) // A missing setting yields 0.
	return v
}

func checkBackendWrites(f *collector, p Facts) {
	w := p.Server.Writer
	if w.Synced > 0 {
		f.add(Warning, fmt.Sprintf("backends had to fsync files themselves %s, which delayed their statements", words.CountNoun(w.Synced, "time")),
			"the disk is too slow for the checkpoints: spread them out with pgctl settings set checkpoint_timeout=15min")
	}
	backendShare := share(float64(w.Backends), float64(w.Backends+w.Written+w.Cleaned))
	if w.Backends < 100_000 || backendShare <= 0.2 || w.Stopped < 1000 {
		return
	}
	f.add(Notice, fmt.Sprintf("backends wrote %s of all dirty buffers themselves, and the background writer stopped %s at its limit of %s per round",
		words.Percent(backendShare), words.CountNoun(w.Stopped, "time"), words.CountNoun(p.intSetting("bgwriter_lru_maxpages"), "page")),
		fmt.Sprintf("raise the limit with pgctl settings set bgwriter_lru_maxpages=%d", min(1000, max(100, 4*p.intSetting("bgwriter_lru_maxpages")))))
}

func checkWALBuffers(f *collector, p Facts) {
	w := p.Server.WAL
	const maxUsefulPages = 64 * 128 // 64 MB in pages of 8 kB; more does not help
	if pages := p.intSetting("wal_buffers"); w.Full < 1000 || share(float64(w.Full), float64(w.Record)) <= 0.001 || pages >= maxUsefulPages {
		return
	}
	f.add(Notice, fmt.Sprintf("the WAL buffers (%s) were full %s", words.Size(p.intSetting("wal_buffers")*8192), words.CountNoun(w.Full, "time")),
		"run pgctl settings set wal_buffers=64MB, then pgctl restart --all")
}

func checkFullPageWrites(f *collector, p Facts) {
	w := p.Server.WAL
	fullPageShare := min(1, share(float64(w.Images)*8192, w.Bytes))
	if w.Bytes < float64(gib) || fullPageShare <= 0.5 || p.Server.Settings["wal_compression"] != "off" {
		return
	}
	f.add(Notice, fmt.Sprintf("%s of %s of WAL consists of full-page writes, which follow each checkpoint", words.Percent(fullPageShare), words.Size(int64(w.Bytes))),
		"compress full-page writes with pgctl settings set wal_compression=on")
}

func checkRecoveryConflicts(f *collector, n Facts) {
	for _, d := range n.Databases {
		since := n.Server.At.Sub(d.statsSince(n))
		if !n.Server.Standby || d.Conflicts < 10*int64(since/day) || d.Conflicts == 0 {
			continue
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("recovery conflicts cancelled %s in %s", words.CountNoun(d.Conflicts, "statement"), words.CoarseDuration(since)),
			"let the statements finish with pgctl settings set hot_standby_feedback=on, which retains dead tuples while they run; or run the statements on the primary")
	}
}
