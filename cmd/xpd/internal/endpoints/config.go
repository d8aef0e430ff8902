package endpoints

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Config holds the operator's choices. Its fields are flags of xpd run.
type Config struct {
	Enabled      bool          `name:"endpoints" env:"XPD_ENDPOINTS" help:"Serve the primary, standby and pooled endpoints for PostgreSQL clients. Requires PgBouncer."`
	Port         int           `name:"endpoint-port" default:"6433" env:"XPD_ENDPOINT_PORT" placeholder:"PORT" help:"Port of the primary endpoint. The standby and pooled endpoints use the next two ports."`
	Allow        []string      `name:"endpoint-allow" env:"XPD_ENDPOINT_ALLOW" placeholder:"NETWORK" help:"Address or network from which clients can log in through the endpoints, if pg_hba.conf also admits them. Required unless the node listens on loopback. Repeatable."`
	MaxLag       time.Duration `name:"endpoint-max-lag" default:"10s" env:"XPD_ENDPOINT_MAX_LAG" placeholder:"DURATION" help:"Maximum replay lag of the standby behind the standby endpoint."`
	DrainTimeout time.Duration `name:"endpoint-drain" default:"500ms" env:"XPD_ENDPOINT_DRAIN" placeholder:"DURATION" help:"Time that transactions on the pooled endpoint get to finish before a switchover or restart."`
	PoolSize     int           `name:"endpoint-pool-size" default:"10" env:"XPD_ENDPOINT_POOL_SIZE" placeholder:"N" help:"Server connections of this node's pooled endpoint for each pair of role and database, unless the role has the setting xpd.pool_size."`
	MaxClients   int           `name:"endpoint-max-clients" default:"2000" env:"XPD_ENDPOINT_MAX_CLIENTS" placeholder:"N" help:"Client connections of one role to each endpoint of this node, unless the role has the setting xpd.max_clients."`
	Program      string        `name:"pgbouncer" env:"XPD_PGBOUNCER" type:"path" placeholder:"FILE" help:"PgBouncer binary for the endpoints (default: pgbouncer on PATH or in /usr/sbin)."`

	IgnoredParameters []string `name:"endpoint-ignore-startup-parameters" env:"XPD_ENDPOINT_IGNORE_STARTUP_PARAMETERS" placeholder:"NAME" help:"Connection parameter, such as options, that the endpoints ignore instead of rejecting the client. The parameter then has no effect. Repeatable."`
}

var parameterName = regexp.MustCompile(`^[A-Za-z0-9_.]+$`)

const (
	minMaxLag       = 3 * time.Second // The lag is measured with status reports, which can be a second old.
	maxDrainTimeout = 30 * time.Second
)

// check validates the flags for the node self.
func (c Config) check(self pgcluster.Member) error {
	last := c.Port + len(pgcluster.EndpointKinds()) - 1
	switch {
	case c.Port < 1024 || c.Port > 65533:
		return fmt.Errorf("--endpoint-port must be between 1024 and 65533, got %d", c.Port)
	case c.MaxLag < minMaxLag:
		return fmt.Errorf("--endpoint-max-lag must be at least %v, got %v", minMaxLag, c.MaxLag)
	case c.DrainTimeout < 0 || c.DrainTimeout > maxDrainTimeout:
		return fmt.Errorf("--endpoint-drain must be between 0s and %v, got %v", maxDrainTimeout, c.DrainTimeout)
	case c.PoolSize < 1:
		return fmt.Errorf("--endpoint-pool-size must be at least 1, got %d", c.PoolSize)
	case c.MaxClients < 1:
		return fmt.Errorf("--endpoint-max-clients must be at least 1, got %d", c.MaxClients)
	}
	for _, name := range c.IgnoredParameters {
		if !parameterName.MatchString(name) {
			return fmt.Errorf("--endpoint-ignore-startup-parameters %q is not the name of a parameter, such as options", name)
		}
	}
	for _, used := range []int{self.HTTPPort, self.RaftPort, self.PGPort} {
		if c.Port <= used && used <= last {
			return fmt.Errorf("the endpoints need ports %d to %d, but --cluster gives port %d to this node: choose another --endpoint-port", c.Port, last, used)
		}
	}
	return nil
}

// parseNetworks returns the networks from which clients may log in to the node at host.
func (c Config) parseNetworks(host string) ([]netip.Prefix, error) {
	texts := c.Allow
	if len(texts) == 0 {
		if addr, _ := netip.ParseAddr(host); !addr.IsLoopback() && host != "localhost" {
			return nil, errors.New("--endpoints requires --endpoint-allow: list the networks of your applications, such as 10.0.0.0/16")
		}
		texts = []string{"127.0.0.0/8", "::1"}
	}
	var networks []netip.Prefix
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if addr, addrErr := netip.ParseAddr(text); addrErr == nil {
			network, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("--endpoint-allow %q is not an IP address or a network such as 10.0.0.0/16", text)
		}
		networks = append(networks, network.Masked())
	}
	return networks, nil
}
