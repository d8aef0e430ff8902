package clickhousetest

import (
	"fmt"
	"strings"
	"testing"
)

// Cluster is a list of servers that all define two clusters. In the cluster "shards", each server is a shard. In the
// cluster "replicas", the servers are the replicas of one shard.
type Cluster []*Server

// unsafeProfile makes queries return partial results while a shard is down or at a limit, unless the client overrides the settings.
const unsafeProfile = `<skip_unavailable_shards>1</skip_unavailable_shards><transfer_overflow_mode>break</transfer_overflow_mode>`

// StartCluster starts the given number of servers. It skips the test if ClickHouse is not installed.
func StartCluster(tb testing.TB, servers int) Cluster {
	tb.Helper()
	c, replicas := make(Cluster, servers), make([]string, servers)
	for i := range c {
		c[i] = newServer(tb)
		replicas[i] = fmt.Sprintf(`<replica><host>127.0.0.1</host><port>%d</port></replica>`, c[i].nativePort)
	}
	clusters := fmt.Sprintf(`<remote_servers><shards><shard>%s</shard></shards><replicas><shard>%s</shard></replicas></remote_servers>`,
		strings.Join(replicas, `</shard><shard>`), strings.Join(replicas, ""))
	for _, s := range c {
		s.start(clusters, unsafeProfile)
	}
	return c
}

// URL returns the sink URL for a database in the cluster "shards". The URL needs no credentials.
func (c Cluster) URL(database string) string {
	var endpoints []string
	for _, s := range c {
		endpoints = append(endpoints, s.Endpoint)
	}
	return "clickhouse://" + strings.Join(endpoints, ",") + "/" + database + "?cluster=shards"
}
