package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"
)

// network is a Docker bridge network whose containers act as hosts.
type network struct {
	dir string // the directory of the SSH key

	pool   *dockertest.Pool
	image  string
	name   string
	bridge *docker.Network
	prefix netip.Prefix
	hosts  map[string]*host
}

type host struct {
	container string
	addr      netip.Addr
}

// openNetwork creates a network with an unused subnet, and generates an SSH key in dir.
func openNetwork(ctx context.Context, dir string) (*network, error) {
	img, err := ensureImage(ctx)
	if err != nil {
		return nil, fmt.Errorf("make the hosts' image: %w", err)
	}
	pool, err := dockertest.NewPool("")
	if err != nil {
		return nil, err
	}
	if err := wrapWithOutput(runProgram(ctx, "", nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(dir, "id"))); err != nil {
		return nil, err
	}
	l := &network{dir: dir, pool: pool, image: img, name: fmt.Sprintf("xpd-lab-%d", os.Getpid()), hosts: map[string]*host{}}
	// Docker allows fixed container addresses only in a user-defined subnet.
	for range 16 {
		l.prefix = netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 213, byte(rand.IntN(256)), 0}), 24)
		l.bridge, err = pool.Client.CreateNetwork(docker.CreateNetworkOptions{
			Name: l.name, Context: ctx, IPAM: &docker.IPAMOptions{Config: []docker.IPAMConfig{{Subnet: l.prefix.String()}}},
		})
		if err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("make a network: %w", err)
}

// start adds hosts and returns once sshd answers on each.
func (l *network) start(ctx context.Context, names ...string) error {
	key, err := os.ReadFile(filepath.Join(l.dir, "id.pub"))
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := l.create(ctx, name); err != nil {
			return fmt.Errorf("host %s: %w", name, err)
		}
		id := l.hosts[name].container
		put := `install -d -m 700 /root/.ssh && printf '%s' "$1" > /root/.ssh/authorized_keys && chmod 600 /root/.ssh/authorized_keys`
		if err := wrapWithOutput(runProgram(ctx, "", nil, "docker", "exec", id, "sh", "-c", put, "sh", string(key))); err != nil {
			return fmt.Errorf("host %s: %w", name, err)
		}
	}
	for _, name := range names {
		if err := l.awaitSSH(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (l *network) create(ctx context.Context, name string) error {
	const first = 11 // The gateway has a lower address.
	addr := l.prefix.Addr()
	for range first + len(l.hosts) {
		addr = addr.Next()
	}
	c, err := l.pool.Client.CreateContainer(docker.CreateContainerOptions{
		Name:   l.name + "-" + name,
		Config: &docker.Config{Image: l.image, Hostname: name, StopSignal: "SIGRTMIN+3"},
		HostConfig: &docker.HostConfig{
			// systemd needs SYS_ADMIN to mount its cgroups, and the firewall needs NET_ADMIN.
			CapAdd: []string{"SYS_ADMIN", "NET_ADMIN"}, SecurityOpt: []string{"seccomp=unconfined"},
			NetworkMode: l.name,
		},
		NetworkingConfig: &docker.NetworkingConfig{EndpointsConfig: map[string]*docker.EndpointConfig{
			l.name: {IPAMConfig: &docker.EndpointIPAMConfig{IPv4Address: addr.String()}},
		}},
		Context: ctx,
	})
	if err != nil {
		return err
	}
	l.hosts[name] = &host{container: c.ID, addr: addr}
	return l.pool.Client.StartContainerWithContext(c.ID, nil, ctx)
}

// awaitSSH waits until sshd responds and the boot has finished. Units that are still starting would interfere with the
// first commands.
func (l *network) awaitSSH(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		err := wrapWithOutput(runProgram(ctx, "", nil, "ssh", append(l.sshOptions(), "root@"+l.addr(name), "systemctl is-system-running --wait; true")...))
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("host %s does not answer ssh: %w", name, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// sshOptions returns options that skip host key checks, because this process has just created the hosts.
func (l *network) sshOptions() []string {
	return []string{
		"-q", "-i", filepath.Join(l.dir, "id"), "-o", "BatchMode=yes", "-o", "ConnectTimeout=5",
		"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
	}
}

// addr returns a host's IP address.
func (l *network) addr(name string) string { return l.hosts[name].addr.String() }

// close removes the containers and the network.
func (l *network) close() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(l.hosts)) {
		o := docker.RemoveContainerOptions{ID: l.hosts[name].container, Force: true, RemoveVolumes: true}
		errs = append(errs, l.pool.Client.RemoveContainer(o))
	}
	return errors.Join(append(errs, l.pool.Client.RemoveNetwork(l.bridge.ID))...)
}
