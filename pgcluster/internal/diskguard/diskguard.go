// Package diskguard decides when a primary restricts writes, so that replicated data does not fill the disks of all nodes. An
// operator can drop data only while the primary and its synchronous standbys can still write and replay WAL. The package does no
// I/O. See docs/internals/decisions/full-disks.md.
package diskguard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Level is the restriction that a primary applies to its clients.
type Level int32

// Levels, in ascending order.
const (
	Off      Level = iota
	ReadOnly       // Transactions are read-only by default.
	Locked         // Only the administrator can log in.
)

// minGrowth keeps the agent's own small writes from locking clients out of a node that has almost no space left.
const minGrowth = 8 << 20

// Guard holds the restriction of one primary. The zero value is Off.
type Guard struct {
	level Level
	peak  uint64 // the primary's highest free space since the restriction began or since Rebase
}

// Verdict is the result of Guard.Update.
type Verdict struct {
	Level Level
	// Refusal describes the restriction for the node's report, unless Level is Off. Refusal.Disk, which starts a switchover, is true
	// if the primary's own disk is short and a member of the sync set has ample space.
	Refusal pgcluster.Refusal
}

// Update returns the restriction for the given reports of the primary and of other nodes. Of the other nodes, only the members of
// the primary's sync set count. If optional is true, commits can continue without standbys, and only the primary's disks
// restrict writes.
//
// The level rises to Locked if the primary's disk keeps filling under ReadOnly, and half of the remaining space is used up. The
// level falls only to Off, once every disk that counts has ResumeAt bytes free.
func (g *Guard) Update(primary pgcluster.Report, others []pgcluster.Report, optional bool) Verdict {
	limit := pgcluster.Disk.MinFree
	if g.level != Off {
		limit = ResumeAt
	}
	sync, _ := pgcluster.ParseSyncSet(primary.SyncNames)
	standbys := slices.DeleteFunc(slices.Clone(others), func(r pgcluster.Report) bool { return !sync.Has(r.Node) })
	slices.SortFunc(standbys, func(a, b pgcluster.Report) int { return cmp.Compare(a.Node, b.Node) })
	short := disksBelow(primary, limit)
	if !optional && !canSpareStandbys(primary, standbys, sync.K) {
		for _, r := range standbys {
			short = append(short, disksBelow(r, limit)...)
		}
	}
	if len(short) == 0 {
		*g = Guard{}
		return Verdict{}
	}
	free, least := totalFree(primary), short[0].disk.Free
	for _, s := range short {
		least = min(least, s.disk.Free)
	}
	g.level, g.peak = max(g.level, ReadOnly), max(g.peak, free)
	if g.peak-free >= max(least, minGrowth) {
		g.level = Locked
	}
	local := short[0].node == primary.Node && slices.ContainsFunc(standbys, pgcluster.Report.HasAmpleSpace)
	return Verdict{g.level, pgcluster.Refusal{Error: describe(g.level, short), Disk: local, Guarded: true}}
}

// Rebase makes the guard ignore the growth so far. Call it after terminating the transactions that caused the growth.
func (g *Guard) Rebase() { g.peak = 0 }

// ResumeAt returns the free space at which d no longer restricts writes. It is above Disk.MinFree, so that the recycling of a few
// WAL files does not end the restriction.
func ResumeAt(d pgcluster.Disk) uint64 { return d.MinFree() + d.MinFree()/4 }

// shortage is a disk with too little free space.
type shortage struct {
	node pgcluster.NodeID
	disk pgcluster.Disk
}

// canSpareStandbys reports whether commits can continue without the standbys that are short of space, because the primary and k
// standbys are not close to their own limits.
func canSpareStandbys(primary pgcluster.Report, standbys []pgcluster.Report, k int) bool {
	return !isTight(primary) && len(slices.DeleteFunc(slices.Clone(standbys), isTight)) >= k
}

func isTight(r pgcluster.Report) bool {
	return slices.ContainsFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use != "state" && d.Tight() })
}

// disksBelow returns the data and WAL disks of r that have less than limit free.
func disksBelow(r pgcluster.Report, limit func(pgcluster.Disk) uint64) []shortage {
	var out []shortage
	for _, d := range r.Disks {
		if d.Use != "state" && d.Free < limit(d) {
			out = append(out, shortage{r.Node, d})
		}
	}
	return out
}

func totalFree(r pgcluster.Report) (free uint64) {
	for _, d := range r.Disks {
		if d.Use != "state" {
			free += d.Free
		}
	}
	return free
}

func describe(level Level, short []shortage) string {
	needs := make([]string, len(short))
	for i, s := range short {
		needs[i] = fmt.Sprintf("%s has %d MB free for %s", s.node, (ResumeAt(s.disk)+1<<20-1)>>20, strings.ReplaceAll(s.disk.Use, "wal", "WAL"))
	}
	action := "xpd keeps the databases read-only"
	if level == Locked {
		action = "xpd rejects all clients except the administrator"
	}
	return "disk space is low, so " + action + " until " + strings.Join(needs, " and ")
}

// The assumed rate of the fastest bulk load, in bytes per second, and the shortest interval between measurements.
const (
	fastestFill = 1 << 30
	minInterval = 100 * time.Millisecond
)

// Interval returns how soon disks must be measured again, so that no bulk load gets far beyond Disk.MinFree unnoticed. The
// result is at most longest.
func Interval(disks []pgcluster.Disk, longest time.Duration) time.Duration {
	seconds := longest.Seconds()
	for _, d := range disks {
		if d.Use != "state" {
			seconds = min(seconds, (float64(d.Free)-float64(d.MinFree()))/fastestFill)
		}
	}
	return max(minInterval, time.Duration(seconds*float64(time.Second)).Truncate(minInterval))
}
