package clickhouse

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/remote"
)

var (
	databaseName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,99}$`)
	clusterName  = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_-]{0,99}$`)
	addressParts = regexp.MustCompile(`^([^/]*//(?:[^/?#]*@)?)([^/?#]*)(.*)$`) // the text before the hosts, the hosts, and the rest

	errMalformedAddress = errors.New("to: must have the form clickhouse://[USER@]HOST:PORT/DATABASE, with the port of the HTTP interface")
)

// address is clickhouse://[USER@]HOST[:PORT][,…]/DATABASE[?tls=on|off&cluster=NAME], with its defaults.
type address struct {
	scheme   string   // http or https
	hosts    []string // HOST:PORT of each server
	user     string
	database string
	cluster  string // the cluster's name in ClickHouse's configuration, or "" for a single server
}

// parseAddress parses a sink's address. defaultTLS applies if the address has no tls option.
func parseAddress(to string, defaultTLS bool) (address, error) {
	urls, err := splitAddress(to)
	if err != nil {
		return address{}, err
	}
	a := address{scheme: "http", user: cmp.Or(urls[0].User.Username(), "default"), database: strings.Trim(urls[0].Path, "/")}
	if !databaseName.MatchString(a.database) {
		return a, errors.New("to: must end with a database name of letters, digits and underscores, as in clickhouse://HOST:8123/xpd")
	}
	options, err := remote.Options(urls[0].RawQuery, "tls", "cluster")
	if err != nil {
		return a, fmt.Errorf("to: %w", err)
	}
	port := "8123"
	switch tls := options.Get("tls"); {
	case tls == "on", tls == "" && defaultTLS:
		a.scheme, port = "https", "8443"
	case tls != "" && tls != "off":
		return a, errors.New("to: the tls option must be tls=on or tls=off")
	}
	for _, u := range urls {
		host := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
		if slices.Contains(a.hosts, host) {
			return a, fmt.Errorf("to: the server %s is listed twice: list the server of each shard once", host)
		}
		a.hosts = append(a.hosts, host)
	}
	switch a.cluster = options.Get("cluster"); {
	case options.Has("cluster") && !clusterName.MatchString(a.cluster):
		return a, errors.New("to: the cluster option must be a name of letters, digits, dashes and underscores, as listed in system.clusters")
	case a.cluster == "" && len(a.hosts) > 1:
		return a, errors.New("to: several servers must be the shards of a cluster: add ?cluster=NAME, with a name from system.clusters")
	}
	return a, nil
}

// splitAddress returns one URL for each of the comma-separated hosts of an address.
func splitAddress(to string) (urls []*url.URL, err error) {
	parts := addressParts.FindStringSubmatch(to)
	if parts == nil {
		return nil, errMalformedAddress
	}
	for host := range strings.SplitSeq(parts[2], ",") {
		u, err := url.Parse(parts[1] + strings.TrimSpace(host) + parts[3])
		if err != nil || u.Hostname() == "" || u.Fragment != "" {
			return nil, errMalformedAddress
		}
		urls = append(urls, u)
	}
	return urls, nil
}
