package hosts_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

const containerCA = "/var/lib/xpd/credentials/certs/ca.crt"

// dockerHost runs xpd's container images on a network of the test's own.
type dockerHost struct {
	t       *testing.T
	pool    *dockertest.Pool
	network *dockertest.Network

	root             string // the checkout
	prefix           string // starts the name of each container and volume of the test
	image, edgeImage string
}

// builtImages holds the tags that this process has built. The container tests do not run in parallel.
var builtImages = map[string]bool{}

// buildImages runs make image on a base image from debootstrap, and returns the images' tag.
func buildImages(t *testing.T, root, suite, packages string) string {
	t.Helper()
	tag := "test-" + suite
	if !builtImages[tag] {
		mustRun(t, ".", []string{"XPD_DEBIAN=" + suite}, "image/base.sh")
		mustRun(t, root, []string{"TAG=" + tag, "BASE=xpd-debian:" + suite, "PACKAGES=" + packages}, "scripts/image.sh")
		builtImages[tag] = true
	}
	return tag
}

func openDocker(t *testing.T) *dockerHost {
	t.Helper()
	if os.Getenv("XPD_CONTAINERS") == "" {
		t.Skip("make containers runs this test")
	}
	d := &dockerHost{t: t, prefix: fmt.Sprintf("xpdtest%d-", os.Getpid())}
	testkit.NoError(d.t, checkPrerequisites(t.Context()))
	d.root = strings.TrimSpace(mustRun(t, ".", nil, "go", "list", "-m", "-f", "{{.Dir}}"))
	tag := buildImages(t, d.root, "bookworm", "")
	d.image, d.edgeImage = "xpd:"+tag, "xpd-edge:"+tag
	var err error
	d.pool, err = dockertest.NewPool("")
	testkit.NoError(d.t, err)
	d.network, err = d.pool.CreateNetwork(d.prefix + "net")
	testkit.NoError(d.t, err)
	t.Cleanup(func() {
		d.removeByPrefix(d.prefix)
		testkit.NoError(d.t, d.pool.Client.RemoveNetwork(d.network.Network.ID))
	})
	return d
}

// removeByPrefix removes the test's containers and volumes. After a failure, it first prints the containers' logs.
func (d *dockerHost) removeByPrefix(prefix string) {
	containers, err := d.pool.Client.ListContainers(docker.ListContainersOptions{All: true, Filters: map[string][]string{"name": {prefix}}})
	testkit.NoError(d.t, err)
	for _, c := range containers {
		if d.t.Failed() {
			log, _ := runProgram(context.WithoutCancel(d.t.Context()), "", nil, "docker", "logs", "--tail", "40", c.ID)
			d.t.Logf("the log of %s:\n%s", c.Names[0], log)
		}
		testkit.NoError(d.t, d.pool.Client.RemoveContainer(docker.RemoveContainerOptions{ID: c.ID, Force: true, RemoveVolumes: true}))
	}
	volumes, err := d.pool.Client.ListVolumes(docker.ListVolumesOptions{Filters: map[string][]string{"name": {prefix}}})
	testkit.NoError(d.t, err)
	for _, v := range volumes {
		testkit.NoError(d.t, d.pool.Client.RemoveVolumeWithOptions(docker.RemoveVolumeOptions{Name: v.Name}))
	}
}

func (d *dockerHost) createVolume(name string) string {
	_, err := d.pool.Client.CreateVolume(docker.CreateVolumeOptions{Name: d.prefix + name})
	testkit.NoError(d.t, err)
	return d.prefix + name
}

// deriveImage returns a different image with the same programs.
func (d *dockerHost) deriveImage() string {
	dir, name := d.t.TempDir(), d.image+"-next"
	writeFile(d.t, filepath.Join(dir, "Dockerfile"), "FROM "+d.image+"\nLABEL release=next\n")
	mustRun(d.t, dir, nil, "docker", "build", "--tag", name, ".")
	return name
}

// openCompose returns a function that runs Docker Compose on the project's Compose file, with the nodes on the given ports.
func (d *dockerHost) openCompose(ports []string) func(args ...string) string {
	program := []string{"docker", "compose"}
	if exec.CommandContext(d.t.Context(), "docker", "compose", "version").Run() != nil {
		program = []string{"docker-compose"}
	}
	env := []string{"COMPOSE_PROJECT_NAME=" + d.prefix + "compose", "XPD_IMAGE=" + d.image}
	for i, port := range ports {
		env = append(env, fmt.Sprintf("XPD_PORT_%d=%s", i+1, port))
	}
	compose := func(args ...string) string {
		dir := filepath.Join(d.root, "packaging", "container")
		out, err := runProgram(context.WithoutCancel(d.t.Context()), dir, env, program[0], append(program[1:], args...)...)
		testkit.NoError(d.t, wrapWithOutput(out, err))
		return out
	}
	d.t.Cleanup(func() {
		d.removeByPrefix(d.prefix + "compose")
		compose("down")
	})
	return compose
}

type containerOptions struct {
	name, image, user   string
	command, env        []string
	volume              string // SOURCE:DESTINATION
	config              string // a directory of the host that becomes /config
	port, containerPort string // the published port, and the port in the container if it is not 8300
	memory              int64
}

// create starts a container without capabilities, on a read-only root file system.
func (d *dockerHost) create(o containerOptions) *container {
	d.t.Helper()
	config := &docker.Config{Image: o.image, User: o.user, Cmd: o.command, Env: o.env} // Pool.Run would replace the stop signal.
	host := &docker.HostConfig{
		CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges"}, ReadonlyRootfs: true, Tmpfs: map[string]string{"/tmp": ""},
		Memory: o.memory, NetworkMode: d.network.Network.Name,
	}
	if o.volume != "" {
		host.Binds = append(host.Binds, o.volume)
	}
	if o.config != "" {
		host.Binds = append(host.Binds, o.config+":/config:ro")
	}
	if o.port != "" {
		host.PortBindings = map[docker.Port][]docker.PortBinding{
			docker.Port(cmp.Or(o.containerPort, "8300") + "/tcp"): {{HostIP: "127.0.0.1", HostPort: o.port}},
		}
	}
	created, err := d.pool.Client.CreateContainer(docker.CreateContainerOptions{Name: d.prefix + o.name, Config: config, HostConfig: host})
	testkit.NoError(d.t, err)
	testkit.NoError(d.t, d.pool.Client.StartContainer(created.ID, nil))
	return d.find(created.ID)
}

// start creates a container and waits until it is ready.
func (d *dockerHost) start(o containerOptions) *container {
	d.t.Helper()
	c := d.create(o)
	c.awaitReady()
	return c
}

func (d *dockerHost) find(id string) *container {
	c := &container{dockerHost: d, id: id}
	for _, network := range c.inspect().NetworkSettings.Networks {
		c.address = network.IPAddress
	}
	return c
}

// container is a container of one of xpd's images.
type container struct {
	*dockerHost

	id, address string
}

func (c *container) inspect() *docker.Container {
	c.t.Helper()
	state, err := c.pool.Client.InspectContainer(c.id)
	testkit.NoError(c.t, err)
	return state
}

func (c *container) tryExec(command ...string) (string, error) {
	return runProgram(c.t.Context(), "", nil, "docker", append([]string{"exec", c.id}, command...)...)
}

func (c *container) exec(command ...string) string {
	c.t.Helper()
	out, err := c.tryExec(command...)
	testkit.NoError(c.t, wrapWithOutput(out, err))
	return out
}

// query runs SQL as the superuser, and returns the last result.
func (c *container) query(sql string) string {
	c.t.Helper()
	return strings.TrimSpace(c.exec("pgctl", "psql", "--", "-XAtq", "-c", sql))
}

func (c *container) readToken() string {
	return strings.TrimSpace(c.exec("cat", "/var/lib/xpd/credentials/admin.token"))
}

// readStatus returns the cluster's status, which is empty if the node does not respond.
func (c *container) readStatus() (status failover.Status) {
	out, _ := c.tryExec("pgctl", "status", "--json") // The exit code is not 0 for a degraded cluster.
	_ = json.NewDecoder(strings.NewReader(out)).Decode(&status)
	return status
}

func (c *container) awaitReady() {
	c.t.Helper()
	awaitEvent(c.t, "a ready container", func() bool {
		if !c.inspect().State.Running {
			c.t.Fatal("the container has exited")
		}
		_, err := c.tryExec("xpd", "health")
		return err == nil
	})
}

// awaitExit returns the container's exit code and log.
func (c *container) awaitExit() (int, string) {
	c.t.Helper()
	awaitEvent(c.t, "the container's exit", func() bool { return !c.inspect().State.Running })
	return c.inspect().State.ExitCode, mustRun(c.t, "", nil, "docker", "logs", c.id)
}

func (c *container) kill() {
	testkit.NoError(c.t, c.pool.Client.KillContainer(docker.KillContainerOptions{ID: c.id, Signal: docker.SIGKILL}))
	c.awaitExit()
}

// stop stops the container with Docker's default timeout, after which Docker would kill the container.
func (c *container) stop() {
	c.t.Helper()
	testkit.NoError(c.t, c.pool.Client.StopContainer(c.id, 10))
	if code, _ := c.awaitExit(); code != 0 {
		c.t.Errorf("the container stopped with exit code %d", code)
	}
}

func (c *container) restart() {
	c.t.Helper()
	testkit.NoError(c.t, c.pool.Client.StartContainer(c.id, nil))
	c.awaitReady()
}

func (c *container) remove() {
	testkit.NoError(c.t, c.pool.Client.RemoveContainer(docker.RemoveContainerOptions{ID: c.id}))
}

// startLoad starts shoppers on the published ports, with the container's generated credentials.
func (c *container) startLoad(ports ...string) *shoppers {
	c.t.Helper()
	ca, token := filepath.Join(c.t.TempDir(), "ca.crt"), c.readToken()
	writeFile(c.t, ca, c.exec("cat", containerCA))
	config, err := certs.LoadCA(ca)
	testkit.NoError(c.t, err)
	var urls []string
	for _, port := range ports {
		urls = append(urls, "https://127.0.0.1:"+port)
	}
	load := startShoppers(c.t, func() (*client.Client, error) { return client.NewWith(urls, client.Options{Token: token, TLS: config}) }, ca)
	awaitPurchases(c.t, load)
	return load
}

// awaitPurchases waits until xpd has acknowledged further purchases.
func awaitPurchases(t *testing.T, load *shoppers) {
	t.Helper()
	count := func() int {
		load.mu.Lock()
		defer load.mu.Unlock()
		return len(load.units)
	}
	want := count() + 5*shoppersAtOnce
	awaitEvent(t, "acknowledged purchases", func() bool { return count() >= want })
}

func awaitEvent(t *testing.T, event string, hasHappened func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := poll.Until(ctx, 500*time.Millisecond, func(context.Context) (bool, error) { return hasHappened(), nil }); err != nil {
		t.Fatalf("waiting for %s: %v", event, err)
	}
}

// pickPort returns a free port on loopback.
func pickPort(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

// sumExposed returns the number of exposed users in the JSON form of a report.
func sumExposed(t *testing.T, text string) (exposed int64) {
	t.Helper()
	var r report.Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}
	for _, treatment := range r.Treatments {
		exposed += treatment.Exposed
	}
	return exposed
}
