package clickhouse

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// localSuffix ends the name of the table that stores one shard's rows. The Distributed table has the name without the suffix.
const localSuffix = "_local"

// IsCluster reports whether the sink is a sharded cluster, whose tables are Distributed tables.
func (c *Client) IsCluster() bool { return c.cluster != "" }

// Global returns the prefix for an IN with a subquery, in a query that reads one of the sink's tables. In a cluster, the
// prefix makes the first server run the subquery and send the result to the shards.
func (c *Client) Global() string {
	if c.IsCluster() {
		return "GLOBAL "
	}
	return ""
}

// Shards returns the number of shards, which is 1 for a single server.
func (c *Client) Shards() int { return len(c.hosts) }

// servers returns a client for each server, in the order of the address. The clients share c's connections and settings.
func (c *Client) servers() []*Client {
	var servers []*Client
	for _, host := range c.hosts {
		server := new(*c)
		server.host = host
		servers = append(servers, server)
	}
	return servers
}

// localName returns the name of the table that stores the rows of the table name on each server.
func (c *Client) localName(name string) string {
	if c.IsCluster() {
		return name + localSuffix
	}
	return name
}

// requireAllShards overrides the settings with which a user's profile could acknowledge an insert before the shards have
// it, or return a result that is incomplete.
func (c *Client) requireAllShards() {
	c.params.Set("insert_distributed_sync", "1") // current releases accept this name as an alias of distributed_foreground_insert
	c.params.Set("skip_unavailable_shards", "0")
	c.params.Set("distributed_group_by_no_merge", "0")
}

// checkCluster verifies that the server's definition of the cluster has one shard for each server in the address, and no
// replicas. A report's queries could reach different replicas, which merge duplicate rows at different times. The report
// would then count some events twice.
func (c *Client) checkCluster(ctx context.Context) error {
	if !c.IsCluster() {
		return nil
	}
	rows, err := c.Rows(ctx, `SELECT uniqExact(shard_num), count() FROM system.clusters WHERE cluster = `+Quote(c.cluster))
	if err != nil {
		return err
	}
	n := Numbers(append(slices.Concat(rows...), "0", "0"))
	switch shards, servers := n[0], n[1]; {
	case shards == 0:
		return fmt.Errorf("ClickHouse at %s has no cluster %q: define the cluster in remote_servers on every server", c.host, c.cluster)
	case servers > shards:
		return fmt.Errorf("the cluster %q has replicas, which xpd does not support: define a cluster with one replica of each shard", c.cluster)
	case shards != int64(c.Shards()):
		return fmt.Errorf("the cluster %q has %d shards, but the address lists %d: list the server of each shard, separated by commas",
			c.cluster, shards, c.Shards())
	}
	return nil
}

// checkLayout verifies that existing tables were created for the same cluster as the address names, or for a single
// server if the address names none.
func (c *Client) checkLayout(f existingSchema) error {
	offsets := offsetsTable().name
	engine, exists := f.engines[offsets]
	switch {
	case !c.IsCluster() && f.types[offsets+localSuffix][shardColumn] != "":
		return fmt.Errorf("the database %s belongs to a sharded sink: list all shards in the address, and add ?cluster=NAME", c.database)
	case c.IsCluster() && exists && !strings.HasPrefix(engine, `Distributed(`+Quote(c.cluster)):
		return fmt.Errorf("the tables of the database %s at %s were not created for the cluster %q: give the sink a new database",
			c.database, c.host, c.cluster)
	}
	return nil
}

// shardTables returns the tables that each server needs for t. In a cluster, they are a local table and a Distributed table.
func (c *Client) shardTables(t table) []table {
	if !c.IsCluster() {
		return []table{t}
	}
	// ClickHouse 18.16 cannot insert through a Distributed table that has a MATERIALIZED column.
	t.derived = strings.ReplaceAll(t.derived, " MATERIALIZED ", " DEFAULT ")
	local, distributed := t, t
	local.name = c.localName(t.name)
	arguments := Quote(c.cluster, c.database, local.name)
	if t.shardingKey != "" {
		arguments += ", " + t.shardingKey
	}
	distributed.engine = `Distributed(` + arguments + `)`
	return []table{local, distributed}
}
