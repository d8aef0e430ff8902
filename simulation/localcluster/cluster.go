package localcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// Options configures a Cluster. Dir and Binary are required. A new cluster also needs either Nodes or Hosts.
type Options struct {
	Dir      string   // the cluster's directory; created if it is missing
	Binary   string   // path of the xpd binary
	Nodes    int      // number of nodes; like BasePort, used only for a new directory
	BasePort int      // HTTP port of the first node (see Ports); 0 selects free ports
	PGBin    string   // directory of the PostgreSQL binaries; if empty, chosen to match the data
	Untried  bool     // passes --pg-untried to xpd run, which allows a PostgreSQL version that xpd has not been tested with
	PGUser   string   // the OS user that runs PostgreSQL if this process is root
	Settings []string // PostgreSQL settings for all nodes, as NAME=VALUE
	Hosts    []Host   // hosts of the nodes n1, n2, …; if empty, all nodes run on loopback

	Witnesses int                           // how many of the last nodes are witnesses, which vote in Raft but run no PostgreSQL
	Flags     map[pgcluster.NodeID][]string // extra flags of xpd run, by node
	// SingleNode starts the only initial node in single-node mode.
	SingleNode bool
	// SecondSiteNodes is how many of the last nodes form a standby site, which WaitReady adds to the other nodes' site.
	SecondSiteNodes int
	// Secure enables TLS and token authentication; see Client.
	Secure bool
	// KeepPostgres leaves PostgreSQL running when its xpd stops, as in production. Stop still ends PostgreSQL.
	KeepPostgres bool
	// Endpoints makes the nodes serve the primary, standby and pooled endpoints; see WaitEndpoints.
	Endpoints bool
}

// Host is the location of one node, with its own address that the other nodes and this process can reach. The node must
// share this machine's processes and file system, as in a network namespace.
type Host struct {
	Address string
	Command []string // command prefix that runs a program on the host
}

// Cluster is a set of nodes on this machine. It is safe for concurrent use.
type Cluster struct {
	o              Options
	dir            string // with symlinks resolved, to match the working directories in /proc
	lock           *os.File
	initialMembers []pgcluster.Member // the members at the first start
	deaths         chan *DeathError   // unexpected exits of xpd processes
	creds          *credentials       // nil if the cluster is not secured
	http           *http.Client       // for this process's requests to the nodes

	mu      sync.Mutex
	members []pgcluster.Member // never modified in place
	nodes   map[pgcluster.NodeID]*node
}

// Open prepares a new or existing cluster directory without starting any node. It locks the directory until Stop is
// called or the process exits, and fails if another process holds the lock.
func Open(o Options) (*Cluster, error) {
	binary, err := filepath.Abs(o.Binary)
	if err != nil {
		return nil, fmt.Errorf("resolve the path of the xpd binary: %w", err)
	}
	if _, err := os.Stat(binary); err != nil {
		return nil, fmt.Errorf("find the xpd binary: %w", err)
	}
	o.Binary = binary
	dir, err := prepareDir(o.Dir, o.PGUser, fallbackDir)
	if err != nil {
		return nil, err
	}
	if o.PGBin, err = findPGBin(dir, o); err != nil {
		return nil, err
	}
	dirLock, err := lock(dir)
	if err != nil {
		return nil, err
	}
	members, err := chooseMembers(dir, o)
	if err == nil {
		o.SecondSiteNodes, err = chooseSecondSite(dir, o.SecondSiteNodes)
	}
	if err != nil {
		return nil, errors.Join(err, unlock(dirLock))
	}
	if err := writeSecret(filepath.Join(dir, secretFile)); err != nil {
		return nil, errors.Join(err, unlock(dirLock))
	}
	c := &Cluster{
		o: o, dir: dir, lock: dirLock, initialMembers: members, members: members,
		nodes:  make(map[pgcluster.NodeID]*node, len(members)),
		deaths: make(chan *DeathError, maxNodes),
		http:   http.DefaultClient,
	}
	if o.Secure {
		if c.creds, err = newCredentials(dir); err != nil {
			return nil, errors.Join(err, unlock(dirLock))
		}
		c.http = &http.Client{Transport: client.NewTransport(c.Trust())}
	}
	for _, m := range members {
		n, err := c.newNode(m)
		if err != nil {
			return nil, errors.Join(err, unlock(dirLock))
		}
		c.nodes[m.ID] = n
	}
	return c, nil
}

// findPGBin returns the directory of the PostgreSQL binaries for the existing or new cluster in dir.
func findPGBin(dir string, o Options) (string, error) {
	if o.PGBin != "" { // the nodes validate it
		return o.PGBin, nil
	}
	var version []byte
	if files, _ := filepath.Glob(filepath.Join(dir, "*", "pg", "data", "PG_VERSION")); len(files) > 0 { // if dir is not a valid pattern, the nodes detect any version mismatch
		version, _ = os.ReadFile(files[0]) // the same applies if the file is unreadable
	}
	criteria, err := agent.Wish{Untried: o.Untried}.ForData(dir, version)
	if err != nil {
		return "", err
	}
	found, err := criteria.Find()
	return found.Dir, err
}

// newNode creates a node's directory and, in a secured cluster, its certificate.
func (c *Cluster) newNode(m pgcluster.Member) (*node, error) {
	n := &node{member: m, dir: filepath.Join(c.dir, string(m.ID)), command: c.o.commandOf(m), keepsPostgres: c.o.KeepPostgres}
	if err := os.MkdirAll(n.dir, 0o755); err != nil { //nolint:gosec // PostgreSQL's OS user needs access
		return nil, fmt.Errorf("create the directory of %s: %w", m.ID, err)
	}
	if c.creds != nil {
		if err := c.creds.issueCertificate(m); err != nil {
			return nil, fmt.Errorf("issue the certificate of %s: %w", m.ID, err)
		}
	}
	return n, nil
}

// commandOf returns the command prefix that runs a program on m's host, or nil if m runs on loopback.
func (o Options) commandOf(m pgcluster.Member) []string {
	for _, h := range o.Hosts {
		if h.Address == m.Host {
			return h.Command
		}
	}
	return nil
}

// Dir returns the cluster's directory, with symlinks resolved.
func (c *Cluster) Dir() string { return c.dir }

// Members returns the nodes, sorted by name.
func (c *Cluster) Members() []pgcluster.Member { return slices.Clone(c.currentMembers()) }

// currentMembers returns the members without copying them. The caller must not modify the slice.
func (c *Cluster) currentMembers() []pgcluster.Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members
}

// URLs returns the base URL of every node's HTTP API, in the order of Members.
func (c *Cluster) URLs() []string {
	members := c.currentMembers()
	urls := make([]string, len(members))
	for i, m := range members {
		urls[i] = c.url(m)
	}
	return urls
}

// Deaths returns a channel that receives an error whenever a node's xpd exits unexpectedly.
func (c *Cluster) Deaths() <-chan *DeathError { return c.deaths }

// Guard returns a child context that is canceled, with a *DeathError as its cause, when a node's xpd exits
// unexpectedly. Guard takes that error from the Deaths channel, so other readers of the channel do not receive it. The caller
// must call the returned cancel function.
func (c *Cluster) Guard(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-ctx.Done():
		case death := <-c.deaths:
			cancel(death)
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Start starts every node. If another program uses one of the cluster's ports, Start returns a *PortError and starts no
// node.
func (c *Cluster) Start() error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	if err := c.recordMembers(); err != nil {
		return err
	}
	for _, m := range c.currentMembers() {
		if err := c.StartNode(m.ID); err != nil {
			return err
		}
	}
	return nil
}

// Admin connects to the PostgreSQL of a node as superuser, over its local socket.
func (c *Cluster) Admin(ctx context.Context, id pgcluster.NodeID) (*pgx.Conn, error) {
	n, err := c.node(id)
	if err != nil {
		return nil, err
	}
	conn, err := pgx.Connect(ctx, fmt.Sprintf("host=%s port=%d user=xpd_admin dbname=xpd sslmode=prefer connect_timeout=5",
		quoteDSN(filepath.Join(n.dir, "pg", "run")), n.member.PGPort))
	if err != nil {
		return nil, fmt.Errorf("connect to PostgreSQL of %s: %w", id, err)
	}
	return conn, nil
}

// quoteDSN quotes a value for a connection string.
func quoteDSN(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
}

func (c *Cluster) node(id pgcluster.NodeID) (*node, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, ok := c.nodes[id]
	if !ok {
		return nil, fmt.Errorf("the cluster has no node %q", id)
	}
	return n, nil
}

// Stop stops every node gracefully, and kills the remaining processes when ctx ends. It waits until all processes of
// the cluster have exited, and returns an error if it had to kill a node.
func (c *Cluster) Stop(ctx context.Context) error {
	c.mu.Lock()
	nodes := slices.Collect(maps.Values(c.nodes))
	c.mu.Unlock()
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.requestStop())
	}
	for _, n := range nodes {
		errs = append(errs, n.awaitStop(ctx), n.stopReleasedPostgres(ctx))
	}
	errs = append(errs, c.killLeftovers(context.WithoutCancel(ctx)))
	c.http.CloseIdleConnections()
	if err := unlock(c.lock); err != nil && !errors.Is(err, os.ErrClosed) {
		errs = append(errs, fmt.Errorf("unlock the cluster's directory: %w", err))
	}
	return errors.Join(errs...)
}
