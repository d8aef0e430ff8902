package failover

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// This file has the one check of whether a node is fit to be primary. Switchovers within a site and between sites can be refused
// because of its result. Failovers and promotions use the result only to rank their candidates.

// flawLevel says how much a flaw matters. A higher level is worse.
type flawLevel int

const (
	flawNone       flawLevel = iota
	flawMinor                // The host differs from the primary's host. A switchover warns.
	flawDependency           // A database would not work fully. A switchover warns, and xpd does not choose the node for planned work.
	flawDisabling            // The node could not accept writes, or could not archive WAL. A switchover must be forced.
	flawFatal                // The promotion would fail.
)

// flaw is one reason why a node would be a poor primary.
type flaw struct {
	level flawLevel
	text  string
}

type flaws []flaw

// worst returns the highest level in fs.
func (fs flaws) worst() (level flawLevel) {
	for _, f := range fs {
		level = max(level, f.level)
	}
	return level
}

// describe returns the texts of the flaws whose levels are between lowest and highest, inclusive.
func (fs flaws) describe(lowest, highest flawLevel) (texts []string) {
	for _, f := range fs {
		if lowest <= f.level && f.level <= highest {
			texts = append(texts, f.text)
		}
	}
	return texts
}

// findFlaws checks node id by its last report. A dependency counts only if the primary's host has that dependency.
func (d *snapshot) findFlaws(id pgcluster.NodeID) (out flaws) {
	r, primary := d.v.Reports[id].Report, d.describePrimaryHost()
	add := func(level flawLevel, text string) { out = append(out, flaw{level, text}) }
	for _, problem := range r.Unready {
		add(flawFatal, problem)
	}
	if r.Damaged != "" {
		add(flawFatal, "its data directory is damaged")
	}
	if lowOnDisk(r) {
		add(flawDisabling, describeFullDisk(r))
	}
	for _, problem := range d.findArchiveProblems(r) {
		add(flawDisabling, problem)
	}
	for _, item := range without(r.Lacks, primary.lacks) {
		add(flawDependency, "the "+item+" is missing")
	}
	if r.LacksLegacyZones && !primary.lacksLegacyZones {
		add(flawMinor, explain.LegacyZonesMissing)
	}
	for _, item := range without(primary.provides, r.Site.Provides) {
		add(flawMinor, "the "+item+" is missing")
	}
	if len(r.Pending) > 0 {
		add(flawMinor, "these settings wait for pgctl restart: "+words.ShortList(r.Pending))
	}
	return out
}

// primaryHost is the part of the primary's report with which findFlaws compares a node.
type primaryHost struct {
	provides, lacks  []string
	lacksLegacyZones bool
}

// describePrimaryHost uses the last report of the primary, in whichever site it is.
func (d *snapshot) describePrimaryHost() primaryHost {
	if peer := d.v.Site.Report; peer != nil && d.s.Primary.Node == "" {
		return primaryHost{peer.Provides, peer.Lacks, peer.LacksLegacyZones}
	}
	r := d.v.Reports[d.s.Primary.Node].Report
	return primaryHost{r.Site.Provides, r.Lacks, r.LacksLegacyZones}
}

func describeFullDisk(r pgcluster.Report) string {
	for _, disk := range r.Disks {
		if disk.Use != "state" && disk.Scarce() {
			return fmt.Sprintf("the disk is full: %s has %d MB free, and writes need %d MB", disk.Path, disk.Free>>20, disk.MinFree()>>20)
		}
	}
	return "the disk rejects writes"
}

// findArchiveProblems returns the reasons why r's node, as primary, would not archive WAL to every backup repository.
func (d *snapshot) findArchiveProblems(r pgcluster.Report) (out []string) {
	b := d.s.Backups
	if b == nil || b.Plan == nil {
		return nil
	}
	if awaitsArchiveMode(r) {
		out = append(out, "WAL archiving is off until pgctl restart")
	}
	if r.Backups != nil && r.Backups.Overridden {
		out = append(out, "ALTER SYSTEM overrides archive_mode, archive_command or archive_library")
	}
	for _, repository := range b.Plan.Repositories {
		if r.Backups != nil && !r.Backups.CanUse(repository) {
			out = append(out, fmt.Sprintf("the backup repository %s is unusable", repository))
		}
	}
	return out
}

// awaitsArchiveMode reports whether r's PostgreSQL has run since before backups were enabled.
func awaitsArchiveMode(r pgcluster.Report) bool { return slices.Contains(r.Pending, "archive_mode") }

// toleratedFlaws returns the worst level of flaws with which an operator's switchover goes ahead.
func (p Policy) toleratedFlaws() flawLevel {
	if p.ForceSwitchover {
		return flawDisabling
	}
	return flawDependency
}

// rankFitness returns the level by which candidates are ranked. Minor flaws do not count.
func (d *snapshot) rankFitness(id pgcluster.NodeID) flawLevel {
	return max(flawMinor, d.findFlaws(id).worst())
}

func without(items, excluded []string) []string {
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return slices.Contains(excluded, item) })
}
