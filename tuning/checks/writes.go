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
	const manyReady = 100
	a := p.Server.Archive
	if a.LastFail == nil || a.LastDone != nil && a.LastDone.After(*a.LastFail) {
		if a.Ready >= manyReady {
			f.add(Warning, fmt.Sprintf("%s wait to be archived: it is slower than they come", words.Counted(a.Ready, "file")), "make archive_command faster: pgctl settings shows it")
		}
		return
	}
	s := Warning
	if a.Ready >= manyReady {
		s = Critical // Unarchived files accumulate until the disk is full.
	}
	f.add(s, fmt.Sprintf("archiving %s fails; %s, and nothing that is not archived is ever deleted: %s", a.File, a.describeLastSuccess(), words.Counted(a.Ready, "file")+" so far"),
		"PostgreSQL's log says what archive_command answers; fix that; or give the archive up, pgctl settings set archive_command=/bin/true (or in xpd.yaml, if it is set there), and nothing can be restored from then on")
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
		if _, _, own := pgcluster.ParseSlotName(s.Name); own || s.Active || s.Retained < gib && s.Status != "lost" && s.Status != "unreserved" {
			continue
		}
		what := fmt.Sprintf("keeps %s of WAL for a consumer that is not connected", words.Size(s.Retained))
		if s.Status == "lost" {
			what = "is of no use any more: the WAL that its consumer needs is gone"
		}
		f.add(Warning, fmt.Sprintf("the replication slot %s %s", s.Name, what), "start its consumer, or drop it", fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", s.Name))
	}
}

func checkReplicationLag(f *collector, p Facts) {
	const late, far = 5, 50 * mib
	for _, r := range p.Server.Receivers {
		if r.Lag < late || r.Behind < far {
			continue
		}
		f.add(Warning, fmt.Sprintf("%s has a replication lag of %s, with %s of WAL to replay: reads there are stale, and a failover to it would take as long", r.Name, formatSeconds(r.Lag), words.Size(r.Behind)),
			"see whether its disk or processor is busy, or a long statement there holds it up: pgctl tune checks long-transaction")
	}
}

func checkForcedCheckpoints(f *collector, p Facts) {
	w := p.Server.Writer
	early := share(float64(w.Requested), float64(w.Requested+w.Timed))
	s := Notice
	switch {
	case w.Requested < 10 || early <= 0.1:
		return
	case early > 0.5:
		s = Warning
	}
	f.add(s, fmt.Sprintf("%s of %s were forced early, because %s MB of WAL were written: each slows writes down for a while", words.Percent(early), words.Counted(w.Requested+w.Timed, "checkpoint"), p.Server.Settings["max_wal_size"]),
		fmt.Sprintf("if the disk has room: pgctl settings set max_wal_size=%dMB", 2*p.intSetting("max_wal_size")))
}

// intSetting returns the value of an integer setting, or 0.
func (n Facts) intSetting(name string) int64 {
	v, _ := strconv.ParseInt(n.Server.Settings[name], 10, 64) // A missing setting yields 0.
	return v
}

func checkBackendWrites(f *collector, p Facts) {
	w := p.Server.Writer
	if w.Synced > 0 {
		f.add(Warning, fmt.Sprintf("sessions had to flush files to disk themselves %s, while their statements waited", words.Counted(w.Synced, "time")),
			"the disk is too slow for its checkpoints: spread them with pgctl settings set checkpoint_timeout=15min")
	}
	own := share(float64(w.Backends), float64(w.Backends+w.Written+w.Cleaned))
	if w.Backends < 100_000 || own <= 0.2 || w.Stopped < 1000 {
		return
	}
	f.add(Notice, fmt.Sprintf("sessions wrote %s of all pages themselves, and the background writer stopped %s because it may write no more than %s at a time",
		words.Percent(own), words.Counted(w.Stopped, "time"), words.Counted(p.intSetting("bgwriter_lru_maxpages"), "page")),
		fmt.Sprintf("pgctl settings set bgwriter_lru_maxpages=%d", min(1000, max(100, 4*p.intSetting("bgwriter_lru_maxpages")))))
}

func checkWALBuffers(f *collector, p Facts) {
	w := p.Server.WAL
	const most = 64 * 128 // 64 MB in pages of 8 kB; more does not help
	if has := p.intSetting("wal_buffers"); w.Full < 1000 || share(float64(w.Full), float64(w.Record)) <= 0.001 || has >= most {
		return
	}
	f.add(Notice, fmt.Sprintf("the WAL buffers (%s) were full %s", words.Size(p.intSetting("wal_buffers")*8192), words.Counted(w.Full, "time")),
		"pgctl settings set wal_buffers=64MB, then pgctl restart --all")
}

func checkFullPageWrites(f *collector, p Facts) {
	w := p.Server.WAL
	whole := min(1, share(float64(w.Images)*8192, w.Bytes))
	if w.Bytes < float64(gib) || whole <= 0.5 || p.Server.Settings["wal_compression"] != "off" {
		return
	}
	f.add(Notice, fmt.Sprintf("%s of %s of WAL are full-page writes, which follow each checkpoint", words.Percent(whole), words.Size(int64(w.Bytes))),
		"compress them: pgctl settings set wal_compression=on")
}

func checkRecoveryConflicts(f *collector, n Facts) {
	for _, d := range n.Databases {
		since := n.Server.At.Sub(d.statsSince(n))
		if !n.Server.Standby || d.Conflicts < 10*int64(since/day) || d.Conflicts == 0 {
			continue
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("%s in %s were cancelled, because of recovery conflicts", words.Counted(d.Conflicts, "statement"), words.Span(since)),
			"let them finish: pgctl settings set hot_standby_feedback=on, which keeps dead tuples for so long; or ask the primary")
	}
}
