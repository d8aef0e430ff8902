package netns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	namePrefix = "xpd" // precedes the PID in the names of all kernel objects
	maxHosts   = 50
	netnsDir   = "/run/netns"
)

// requiredPrograms lists the programs that a Network needs.
var requiredPrograms = []string{"ip", "iptables", "nsenter"} //nolint:gochecknoglobals // a constant list

// Probe returns an error if this machine cannot run a Network.
func Probe(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces need root")
	}
	for _, p := range requiredPrograms {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("network namespaces need %s: run make deps, or apt-get install iproute2 iptables", p)
		}
	}
	// A throw-away namespace shows whether namespaces and their packet filters work.
	if out, err := exec.CommandContext(ctx, "unshare", "--net", "iptables", "-w", "-S", "INPUT").CombinedOutput(); err != nil {
		return fmt.Errorf("cannot run iptables in a network namespace: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Host is a network namespace.
type Host struct {
	ID      pgcluster.NodeID
	Address string

	netns string // the namespace's name
	port  string // the bridge's end of the host's veth pair
}

// Command returns the command prefix that runs a program on h.
func (h Host) Command() []string {
	return []string{"nsenter", "--net=" + filepath.Join(netnsDir, h.netns), "--"}
}

// Network is a set of hosts that can reach each other and this process. It is not safe for concurrent use.
type Network struct {
	name       string // the bridge's name, and the prefix of all other names
	hosts      []Host
	subnet     *subnet
	delayLinks map[pgcluster.NodeID]*delayLink
	watcher    *exec.Cmd // the process that removes the network when this process closes it or dies
	alive      io.Closer // the watcher's standard input; closing it triggers the cleanup
}

// New creates the hosts n1, n2, … in an unused subnet. A process can have up to 26 networks, and must not call New
// concurrently.
func New(ctx context.Context, hosts int) (*Network, error) {
	if hosts < 1 || hosts > maxHosts {
		return nil, fmt.Errorf("a network must have 1 to %d hosts, not %d", maxHosts, hosts)
	}
	if err := removeOrphans(ctx); err != nil {
		return nil, err
	}
	name, err := freeName()
	if err != nil {
		return nil, err
	}
	n := &Network{name: name, delayLinks: map[pgcluster.NodeID]*delayLink{}}
	if n.subnet, err = freeSubnet(ctx); err != nil {
		return nil, err
	}
	for i := range hosts {
		id := "n" + strconv.Itoa(i+1)
		n.hosts = append(n.hosts, Host{
			ID: pgcluster.NodeID(id), Address: n.subnet.host(i + 1),
			netns: n.name + "-" + id, port: n.name + "v" + strconv.Itoa(i+1),
		})
	}
	if err := n.startWatcher(); err != nil {
		return nil, errors.Join(err, n.subnet.release())
	}
	if err := n.build(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// freeName returns an unused bridge name, which consists of namePrefix, the PID and a letter.
func freeName() (string, error) {
	for letter := 'a'; letter <= 'z'; letter++ {
		name := namePrefix + strconv.Itoa(os.Getpid()) + string(letter)
		if _, err := os.Stat(filepath.Join("/sys/class/net", name)); errors.Is(err, fs.ErrNotExist) {
			return name, nil
		}
	}
	return "", errors.New("this process has too many networks")
}

// parseName extracts the network's name and the owner's PID from the name of a bridge or a namespace.
func parseName(name string) (network string, pid int, ok bool) {
	network, _, _ = strings.Cut(name, "-")
	digits := strings.TrimRight(strings.TrimPrefix(network, namePrefix), "abcdefghijklmnopqrstuvwxyz")
	pid, err := strconv.Atoi(digits)
	return network, pid, err == nil && len(network) == len(namePrefix)+len(digits)+1
}

// Hosts returns all hosts, sorted by name.
func (n *Network) Hosts() []Host { return slices.Clone(n.hosts) }

// Close stops the processes on the hosts, and waits until the hosts are removed.
func (n *Network) Close() error {
	for _, t := range n.delayLinks {
		t.stop() // the watcher removes their links
	}
	err := errors.Join(n.alive.Close(), n.watcher.Wait(), n.subnet.release())
	if err != nil {
		return fmt.Errorf("remove network %s: %w", n.name, err)
	}
	return nil
}

// build creates the bridge and each host's namespace, veth pair and address.
func (n *Network) build(ctx context.Context) error {
	outside := []string{
		"link add " + n.name + " type bridge",
		"addr add " + n.subnet.host(0) + "/24 dev " + n.name,
		"link set " + n.name + " up",
	}
	for _, h := range n.hosts {
		outside = append(outside,
			"netns add "+h.netns,
			"link add "+h.port+" type veth peer name eth0 netns "+h.netns,
			"link set "+h.port+" master "+n.name+" up",
		)
	}
	if err := run(ctx, outside, "ip", "-batch", "-"); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, h := range n.hosts {
		g.Go(func() error {
			inside := []string{"addr add " + h.Address + "/24 dev eth0", "link set eth0 up", "link set lo up"}
			return run(ctx, inside, "ip", "-n", h.netns, "-batch", "-")
		})
	}
	g.Go(func() error { return n.allowForwarding(ctx) })
	return g.Wait()
}

// allowForwarding accepts traffic between the hosts if the FORWARD policy is DROP. With Docker, bridged traffic also
// passes through that chain.
func (n *Network) allowForwarding(ctx context.Context) error {
	rules, err := output(ctx, "iptables", "-w", "-S", "FORWARD")
	if err != nil || !strings.Contains(rules, "-P FORWARD DROP") {
		return err
	}
	return run(ctx, nil, "iptables", "-w", "-I", "FORWARD", "-i", n.name, "-o", n.name, "-j", "ACCEPT")
}

// cleanScript defines the shell function clean, which removes the Network named $1. SIGQUIT (immediate shutdown) lets
// PostgreSQL release its shared memory, and SIGKILL follows for processes that do not exit.
const cleanScript = `
net=$1
spaces() { ls ` + netnsDir + ` 2>/dev/null | grep "^$net-"; }
inside() { for ns in $(spaces); do ip netns pids "$ns"; done 2>/dev/null; }
clean() {
	i=0
	while pids=$(inside); [ -n "$pids" ] && [ $i -lt 100 ]; do
		if [ $i -lt 50 ]; then sig=QUIT; else sig=KILL; fi
		[ $((i % 50)) -eq 0 ] && kill -s CONT $pids 2>/dev/null
		[ $((i % 10)) -eq 0 ] && kill -s $sig $pids 2>/dev/null
		i=$((i + 1))
		sleep 0.05
	done
	for port in $(ls "/sys/class/net/$net/brif" 2>/dev/null); do ip link del "$port"; done
	for ns in $(spaces); do ip netns del "$ns"; done
	[ ! -e "/sys/class/net/$net" ] || ip link del "$net"
	while iptables -w -D FORWARD -i "$net" -o "$net" -j ACCEPT 2>/dev/null; do :; done
}
`

// startWatcher starts the process that cleans up when this process closes the watcher's standard input or dies.
func (n *Network) startWatcher() error {
	cmd := exec.Command("/bin/sh", "-c", cleanScript+"cat >/dev/null\nclean\n", "netns-watch", n.name) //nolint:noctx // must outlive every context of the test
	cmd.Dir = "/"
	// A separate process group keeps Ctrl-C from killing the watcher.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	alive, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("start the cleanup process of network %s: %w", n.name, err)
	}
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("start the cleanup process of network %s: %w", n.name, err), alive.Close())
	}
	n.watcher, n.alive = cmd, alive
	return nil
}

// removeOrphans removes the networks of processes that died together with their watchers.
func removeOrphans(ctx context.Context) error {
	stale := map[string]bool{}
	for _, pattern := range []string{netnsDir + "/" + namePrefix + "*", "/sys/class/net/" + namePrefix + "*"} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			return fmt.Errorf("list orphaned networks: %w", err)
		}
		for _, p := range paths {
			network, pid, ok := parseName(filepath.Base(p))
			if !ok {
				continue // an unrelated device, or a port whose bridge is also listed
			}
			if _, err := os.Stat(filepath.Join("/proc", strconv.Itoa(pid))); errors.Is(err, fs.ErrNotExist) {
				stale[network] = true
			}
		}
	}
	for name := range stale {
		if err := run(ctx, nil, "/bin/sh", "-c", cleanScript+"clean\n", "netns-sweep", name); err != nil {
			return err
		}
	}
	return nil
}

// run runs a program with lines as its standard input.
func run(ctx context.Context, lines []string, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n"))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// output runs a program and returns its standard output.
func output(ctx context.Context, program string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return string(out), nil
}
