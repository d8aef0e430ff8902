package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

func settingChecks() []Check {
	return []Check{
		{Code: "collation-version", Finds: "indexes built with another collation version", database: checkCollations},
		{Code: "asynchronous-commits", Finds: "roles whose synchronous_commit waits for no standby", primary: checkAsynchronousCommits},
		{Code: "configuration-errors", Finds: "settings that PostgreSQL does not understand", node: checkConfigurationErrors},
		{Code: "trusted-hosts", Finds: "trust authentication in pg_hba.conf", node: checkTrustedHosts},
		{Code: "unsafe-settings", Finds: "settings that should only be for a test", node: checkUnsafeSettings},
		{Code: "pending-restart", Finds: "settings that wait for a restart", node: checkPendingRestart},
		{Code: "unequal-settings", Finds: "planner settings that differ between nodes", cluster: checkUnequalSettings},
		{Code: "huge-pages", Finds: "huge pages that are reserved and not used", node: checkHugePages},
		{Code: "network", Finds: "listen queue overflows and TCP retransmissions", node: checkNetwork},
		{Code: "old-extension", Finds: "extensions that need ALTER EXTENSION UPDATE", database: checkOldExtensions},
	}
}

// unsafeValues maps settings to the values that must not stay in production.
func unsafeValues() map[string]string {
	values := map[string]string{
		"autovacuum": "off", "track_counts": "off", "fsync": "off", "full_page_writes": "off",
		"ignore_checksum_failure": "on", "ignore_invalid_pages": "on", "zero_damaged_pages": "on", "ignore_system_indexes": "on",
	}
	for _, name := range plannerSwitches() {
		values[name] = "off"
	}
	return values
}

// plannerSwitches returns the settings that each enable one kind of plan node.
func plannerSwitches() []string {
	return []string{
		"enable_bitmapscan", "enable_hashagg", "enable_hashjoin", "enable_indexonlyscan", "enable_indexscan", "enable_material", "enable_memoize",
		"enable_mergejoin", "enable_nestloop", "enable_seqscan", "enable_sort",
	}
}

// uniformSettings returns the planner settings that should be equal on all nodes, because any node can become primary.
func uniformSettings() []string {
	return append(plannerSwitches(), "default_statistics_target", "effective_io_concurrency", "jit", "plan_cache_mode", "random_page_cost", "seq_page_cost", "work_mem")
}

// Settings returns the sorted names of the PostgreSQL settings that the checks read.
func Settings() []string {
	names := append(uniformSettings(), "bgwriter_lru_maxpages", "huge_pages", "max_connections", "max_wal_size", "pg_stat_statements.track_planning",
		"shared_preload_libraries", "superuser_reserved_connections", "track_io_timing", "wal_buffers", "wal_compression")
	names = slices.AppendSeq(names, maps.Keys(unsafeValues()))
	slices.Sort(names)
	return slices.Compact(names)
}

func checkCollations(f *collector, _ Facts, d Database) {
	if d.Collation != "" && d.CollationIs != "" && d.Collation != d.CollationIs {
		f.add(Warning, fmt.Sprintf("the host has collation version %s, but indexes were built with version %s: the indexes may miss rows or contain duplicates",
			d.CollationIs, d.Collation),
			"rebuild the indexes on text columns, then refresh the collation version",
			"REINDEX DATABASE CONCURRENTLY "+d.Quoted, fmt.Sprintf("ALTER DATABASE %s REFRESH COLLATION VERSION", d.Quoted))
	}
	for _, c := range d.Collations {
		f.add(Warning, fmt.Sprintf("the version of the collation %s has changed since its indexes were built", c),
			"rebuild the indexes that use the collation, then refresh the collation version",
			"REINDEX DATABASE CONCURRENTLY "+d.Quoted, fmt.Sprintf("ALTER COLLATION %s REFRESH VERSION", c))
	}
}

func checkAsynchronousCommits(f *collector, p Facts) {
	for _, c := range p.Server.Chosen {
		name, value, _ := strings.Cut(c.Setting, "=")
		if name != "synchronous_commit" || !pgcluster.WeakCommits(value) {
			continue
		}
		f.add(Warning, fmt.Sprintf("%s commits with synchronous_commit=%s, which does not wait for a standby to flush the WAL: a failover can lose the latest commits",
			c.describeScope(), value),
			"reset the setting, unless such a loss is acceptable", c.resetSQL(name))
	}
}

// describeScope names the roles to which the setting applies, for use as the subject of a sentence.
func (c Chosen) describeScope() string {
	switch {
	case c.Role == "":
		return "every role in the database " + c.Database
	case c.Database == "":
		return c.Role
	}
	return c.Role + " in the database " + c.Database
}

// resetSQL returns the statement that resets the named setting for this role or database.
func (c Chosen) resetSQL(name string) string {
	switch {
	case c.Role == "" && c.Database == "":
		return "ALTER ROLE ALL RESET " + name
	case c.Role == "":
		return fmt.Sprintf("ALTER DATABASE %s RESET %s", c.Database, name)
	case c.Database == "":
		return fmt.Sprintf("ALTER ROLE %s RESET %s", c.Role, name)
	}
	return fmt.Sprintf("ALTER ROLE %s IN DATABASE %s RESET %s", c.Role, c.Database, name)
}

func checkConfigurationErrors(f *collector, n Facts) {
	for _, fault := range n.Server.Faults {
		f.add(Warning, "PostgreSQL rejects a setting: "+fault,
			"set a valid value with pgctl settings set NAME=VALUE; pgctl settings diff "+string(n.Node)+" shows where the value was set")
	}
}

func checkTrustedHosts(f *collector, n Facts) {
	if len(n.Server.Trusted) > 0 {
		f.add(Warning, fmt.Sprintf("any client from %s can log in as any role, without a password", strings.Join(n.Server.Trusted, ", ")),
			"add a scram-sha-256 rule for these clients with pgctl hba add, and then remove the trust rule with pgctl hba remove")
	}
}

func checkUnsafeSettings(f *collector, n Facts) {
	unsafeByName := unsafeValues()
	for _, name := range slices.Sorted(maps.Keys(unsafeByName)) {
		if n.Server.Settings[name] == unsafeByName[name] {
			f.add(Warning, fmt.Sprintf("%s=%s %s", name, unsafeByName[name], describeRisk(name)),
				fmt.Sprintf("reset the setting with pgctl settings set %s= (an empty value); pgctl settings diff %s shows the settings of this node only", name, n.Node))
		}
	}
	if n.Server.Standby {
		return // Role settings are the same on all nodes, so only the primary reports them.
	}
	for _, c := range n.Server.Chosen {
		if name, value, _ := strings.Cut(c.Setting, "="); unsafeByName[name] != "" && unsafeByName[name] == pgcluster.PlainSwitch(value) {
			f.add(Warning, fmt.Sprintf("%s has %s, which %s", c.describeScope(), c.Setting, describeRisk(name)), "reset the setting", c.resetSQL(name))
		}
	}
}

// describeRisk returns the consequence of giving the named setting its value in unsafeValues, as a phrase that starts with a
// verb.
func describeRisk(name string) string {
	switch {
	case strings.HasPrefix(name, "enable_"):
		return "prevents the planner from choosing what is often the best plan"
	case name == "autovacuum" || name == "track_counts":
		return "lets dead tuples accumulate until the database stops accepting writes"
	}
	return "risks data loss or corruption"
}

func checkPendingRestart(f *collector, n Facts) {
	if len(n.Server.Pending) > 0 {
		f.add(Warning, "these settings take effect only after a restart: "+strings.Join(n.Server.Pending, ", "),
			"run pgctl restart "+string(n.Node)+", or pgctl restart --all")
	}
}

func checkUnequalSettings(f *collector, c Cluster) {
	for _, name := range uniformSettings() {
		var values, descriptions []string
		for _, n := range c.Nodes {
			values = append(values, n.Server.Settings[name])
			descriptions = append(descriptions, fmt.Sprintf("%s on %s", n.Server.Settings[name], n.Node))
		}
		slices.Sort(values)
		if len(slices.Compact(values)) > 1 {
			f.add(Notice, fmt.Sprintf("%s is %s: statements may get different plans after a failover", name, strings.Join(descriptions, ", ")),
				"run pgctl settings diff to see where the values were set; pgctl settings set "+name+"=VALUE sets one value for all nodes")
		}
	}
}

func checkHugePages(f *collector, n Facts) {
	if h := n.Host; h.HugePages > 0 && h.HugePages == h.HugePagesFree {
		f.add(Warning, fmt.Sprintf("%s huge pages are reserved, but PostgreSQL uses none of them (huge_pages=%s), so this memory is wasted",
			words.Count(h.HugePages), n.Server.Settings["huge_pages"]),
			"reserve the number of huge pages that SHOW shared_memory_size_in_huge_pages returns, then run pgctl restart "+string(n.Node)+
				"; or release the huge pages with sysctl vm.nr_hugepages=0")
	}
}

func checkNetwork(f *collector, n Facts) {
	if h := n.Host; h.Overflows > 0 {
		f.add(Notice, fmt.Sprintf("the host has refused %s since it booted, because a listen queue overflowed", words.CountNoun(h.Overflows, "connection")),
			"run sysctl net.core.somaxconn=4096, and make clients reuse their connections")
	}
	if lost := share(float64(n.Host.Resent), float64(n.Host.Sent)); n.Host.Sent >= 1_000_000 && lost > 0.01 {
		f.add(Warning, fmt.Sprintf("%s of the host's TCP segments were retransmitted; each retransmission delayed a client by 200 ms or more", words.Percent(lost)),
			"check the cables, the switches and the network load")
	}
}

func checkOldExtensions(f *collector, _ Facts, d Database) {
	for _, e := range d.Extensions {
		f.add(Notice, fmt.Sprintf("the extension %s is at version %s, but the host provides version %s", e.Name, e.Installed, e.Available),
			"read the extension's release notes, then update the extension", fmt.Sprintf("ALTER EXTENSION %s UPDATE", e.Name))
	}
}
