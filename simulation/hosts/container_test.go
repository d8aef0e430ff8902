package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
)

// awaitBackup is a shell command that waits until the first backup is complete.
const awaitBackup = `until pgctl backup list --json | grep -q stored_bytes; do sleep 1; done`

// TestContainer_guide runs the commands of the container guide as they are printed, from docker run to a report, a
// backup and a restore.
func TestContainer_guide(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	d := openDocker(t)
	name, port := d.prefix+"guide", pickPort(t)
	page := filepath.Join(d.root, "docs", "operations", "containers.md")
	names := strings.NewReplacer("xpd1", name, "xpd:latest", d.image, ":8300:8300", ":"+port+":8300", "localhost:8300", "localhost:"+port)
	start := readDocCommands(t, page, "Starting a single node")
	startWithBackups := func(volume string) string {
		return "docker rm -f xpd1\n" + strings.Replace(start, "xpd1-data:/var/lib/xpd", volume+":/var/lib/xpd -v xpd1-backups:/var/lib/xpd-backups", 1)
	}
	script := start + readDocCommands(t, page, "Getting a first result") +
		"until docker exec xpd1 xpd report button --json | grep 'engine.*duckdb'; do sleep 1; done\n" +
		startWithBackups("xpd1-data") + readDocCommands(t, page, "Backups") +
		"docker exec xpd1 sh -c '" + awaitBackup + "'\n" +
		"echo $token > admin.token; mv ca.crt first-ca.crt; docker stop xpd1\n" + readDocCommands(t, page, "Restoring a lost volume") +
		startWithBackups("xpd1-restored") + "cmp ca.crt first-ca.crt; docker exec xpd1 xpd token list | grep -w shop\n" +
		"echo restored; docker exec xpd1 xpd report button --json\n"
	out := mustRun(t, t.TempDir(), []string{"no_proxy=localhost"}, "timeout", "600", "bash", "-euc", names.Replace(script))
	before, restored, _ := strings.Cut(out, "\nrestored\n")
	for _, want := range []string{"Sign-in token:    docker exec ", "no redundancy", "buyers"} {
		if !strings.Contains(before, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if exposed := sumExposed(t, restored); exposed != 20 {
		t.Errorf("the restored report has %d exposed users, want 20", exposed)
	}
}

// TestContainer_singleNode keeps one volume through kills, stops and new containers, and checks that no acknowledged write is lost.
func TestContainer_singleNode(t *testing.T) { //nolint:paralleltest // see above
	d := openDocker(t)
	options := containerOptions{name: "node", image: d.image, port: pickPort(t), volume: d.createVolume("data") + ":/var/lib/xpd", memory: 2 << 30}
	node := d.start(options)
	load := node.startLoad(options.port)
	checkData := func() {
		t.Helper()
		node.awaitReady()
		awaitPurchases(t, load)
		if err := load.checkNothingLost(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	checkData()
	if got := node.query("SHOW shared_buffers"); got != "512MB" {
		t.Errorf("shared_buffers is %s with a limit of 2 GB, want 512MB", got)
	}
	// The hash table of this parallel join is larger than Docker's /dev/shm.
	node.query("CREATE UNLOGGED TABLE public.wide AS SELECT i, repeat('x', 500) AS pad FROM generate_series(1, 200000) i; ANALYZE public.wide")
	node.query("SET work_mem = '200MB'; SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; SET max_parallel_workers_per_gather = 1;" +
		"SELECT max(a.pad || b.pad) FROM public.wide a JOIN public.wide b USING (i)")
	node.query("DROP TABLE public.wide")

	t.Log("PostgreSQL crashes, and its orphaned processes are reaped")
	epoch := node.readStatus().Epoch
	node.exec("sh", "-c", "kill -KILL $(head -n 1 /var/lib/xpd/pg/data/postmaster.pid)")
	awaitEvent(t, "the next epoch", func() bool { return node.readStatus().Epoch > epoch })
	checkData()
	awaitEvent(t, "no zombie remains", func() bool {
		return !strings.Contains(node.exec("sh", "-c", "cat /proc/[0-9]*/status || true"), "zombie")
	})
	if failures := load.takeFailures(); len(failures) > 0 {
		t.Errorf("%d requests failed while PostgreSQL restarted: %v", len(failures), failures[0])
	}

	t.Log("a second container cannot use the volume")
	intruder := d.create(containerOptions{name: "second", image: d.image, volume: options.volume})
	if code, log := intruder.awaitExit(); code == 0 || !strings.Contains(log, "another xpd") {
		t.Errorf("the second container exited with code %d:\n%s", code, log)
	}

	t.Log("the container is killed")
	for range 3 { // Process IDs repeat in a restarted container, so stale PID files name living processes.
		node.kill()
		node.restart()
		checkData()
	}

	t.Log("the container stops within Docker's default timeout")
	node.stop()
	control := mustRun(t, "", nil, "docker", "run", "--rm", "-v", options.volume, d.image, "sh", "-c", "/usr/lib/postgresql/*/bin/pg_controldata /var/lib/xpd/pg/data")
	if !strings.Contains(control, " shut down\n") {
		t.Errorf("PostgreSQL did not shut down cleanly:\n%s", control)
	}

	t.Log("a container with another image, address and memory limit takes over the volume")
	oldAddress := node.address
	node.remove()
	d.create(containerOptions{name: "filler", image: d.image, command: []string{"sleep", "infinity"}}) // takes the free address
	options.image, options.memory = d.deriveImage(), 1<<30
	options.command = []string{"--endpoints", "--endpoint-allow", "0.0.0.0/0", "--host-name", d.prefix + "node"}
	node = d.start(options)
	checkData()
	if got := node.query("SHOW shared_buffers"); got != "128MB" || node.address == oldAddress {
		t.Errorf("shared_buffers is %s with a limit of 1 GB, want 128MB; the address changed from %s to %s", got, oldAddress, node.address)
	}
	node.query("CREATE ROLE shop LOGIN PASSWORD 'secret'")
	awaitEvent(t, "another container connects to the pooled endpoint", func() bool {
		_, err := runProgram(t.Context(), "", nil, "docker", "run", "--rm", "--network", d.network.Network.Name, d.image,
			"psql", "postgres://shop:secret@"+node.address+":6435/postgres", "-c", "SELECT 1")
		return err == nil
	})
	awaitEvent(t, "Docker reports the container as healthy", func() bool { return node.inspect().State.Health.Status == "healthy" })

	t.Log("an edge delivers its spool after it was killed")
	checkEdge(t, d, node, load)
	if state := node.inspect().State; state.OOMKilled {
		t.Error("a process exceeded the limit of 1 GB")
	}
}

// checkEdge buys through an edge container while the node is down, kills the edge, and checks that the purchase arrives.
func checkEdge(t *testing.T, d *dockerHost, node *container, load *shoppers) {
	t.Helper()
	load.stop()
	dir := t.TempDir()
	const tokens = "/var/lib/xpd/credentials/tokens"
	for name, text := range map[string]string{"ca.crt": node.exec("cat", containerCA), "tokens": node.exec("cat", tokens)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	mustRun(t, "", nil, "chown", "-R", "999", dir)
	port, token := pickPort(t), node.readToken()
	edge := d.start(containerOptions{
		name: "edge", image: d.edgeImage, port: port, containerPort: "8310", env: []string{"XPD_TOKEN=" + token},
		volume: d.createVolume("spool") + ":/var/lib/xpd-edge", config: dir,
		command: []string{"--server", d.prefix + "node", "--ca", "/config/ca.crt", "--listen", "0.0.0.0:8310", "--tokens", "/config/tokens"},
	})
	throughEdge, err := client.NewWith([]string{"http://127.0.0.1:" + port}, client.Options{Token: token})
	if err != nil {
		t.Fatal(err)
	}
	unit := client.Unit{Type: "user", ID: "edge-user"}
	awaitEvent(t, "the edge assigns a user", func() bool { _, err := throughEdge.Treatments(t.Context(), unit); return err == nil })
	node.stop()
	bought, err := buy(t.Context(), throughEdge, unit)
	if err != nil {
		t.Fatal(err)
	}
	edge.kill()
	node.restart()
	edge.restart()
	awaitEvent(t, "the edge's event is stored", func() bool {
		return node.query("SELECT count(*) FROM event WHERE id = '"+bought.event.ID+"'") == "1"
	})
}

// TestContainer_growth follows the guide from one container on its loopback address to three containers, under load.
func TestContainer_growth(t *testing.T) { //nolint:paralleltest // see above
	d := openDocker(t)
	member := func(name string) string { return name + "=" + d.prefix + name + ":8300:8400:5433" }
	options := containerOptions{name: "n1", image: d.image, port: pickPort(t), volume: d.createVolume("n1") + ":/var/lib/xpd"}
	first := d.start(options)
	first.stop()
	first.remove()
	options.command = []string{"--cluster", member("n1")}
	first = d.start(options)
	load := first.startLoad(options.port)
	first.exec("xpd", "certs", "--dir", "/var/lib/xpd/credentials/certs", "--cluster", member("n2")+","+member("n3"))
	nodes := map[string]*container{}
	for _, name := range []string{"n2", "n3"} {
		volume := d.createVolume(name) + ":/var/lib/xpd"
		mustRun(t, "", nil, "bash", "-eo", "pipefail", "-c", "docker exec "+first.id+" tar -c -C /var/lib/xpd/credentials --exclude ca.key --exclude env . | "+
			"docker run --rm -i -v "+volume+" "+d.image+" tar -x -C /var/lib/xpd/credentials")
		command := []string{"xpd", "run", "--join", "--generate-credentials", "--node", name, "--cluster", member(name)}
		nodes[name] = d.create(containerOptions{name: name, image: d.image, volume: volume, command: command})
		awaitEvent(t, name+" is added", func() bool { _, err := first.tryExec("pgctl", "node", "add", member(name)); return err == nil })
	}
	awaitEvent(t, "a healthy cluster", func() bool { _, err := first.tryExec("pgctl", "status"); return err == nil })
	if failures := load.takeFailures(); len(failures) > 0 {
		t.Errorf("%d requests failed during the growth: %v", len(failures), failures[0])
	}
	first.kill()
	awaitEvent(t, "a failover", func() bool { return nodes[string(nodes["n2"].readStatus().Primary)] != nil })
	first.restart()
	awaitPurchases(t, load)
	if err := load.checkNothingLost(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestContainer_hostDirectory runs the image as another user, on a directory of the host.
func TestContainer_hostDirectory(t *testing.T) { //nolint:paralleltest // see above
	dir := t.TempDir() // Created first, so that it is removed after the containers.
	d := openDocker(t)
	mustRun(t, "", nil, "chown", "1234:1234", dir)
	options := containerOptions{name: "default-user", image: d.image, volume: dir + ":/var/lib/xpd"}
	if code, log := d.create(options).awaitExit(); code == 0 || !strings.Contains(log, "--user 1234:1234") {
		t.Errorf("the container exited with code %d, and did not suggest the directory's owner:\n%s", code, log)
	}
	options.name, options.user = "owner", "1234:1234"
	node := d.start(options)
	node.exec("sh", "-c", "umask 077; echo backup-passphrase = 0123456789abcdef0123456789abcdef > /var/lib/xpd/credentials/keys; mkdir /tmp/backups")
	node.exec("pgctl", "backup", "set", "--yes", "--repository", "/tmp/backups")
	node.exec("timeout", "180", "sh", "-c", awaitBackup)
}

// TestContainer_rebuild checks that a second build installs the current packages, instead of reusing the builder's cache.
func TestContainer_rebuild(t *testing.T) { //nolint:paralleltest // see above
	d := openDocker(t)
	lastInstallation := func() string {
		return mustRun(t, "", nil, "docker", "run", "--rm", "--entrypoint", "tail", d.image, "-n", "1", "/var/log/dpkg.log")
	}
	first := lastInstallation()
	clear(builtImages)
	buildImages(t, d.root, "bookworm", "")
	if lastInstallation() == first {
		t.Errorf("the second build installed no packages; the last installation is still: %s", first)
	}
}

// TestContainer_majorUpgrade moves a volume from Debian 12 with PostgreSQL 15 to Debian 13 with PostgreSQL 17.
func TestContainer_majorUpgrade(t *testing.T) { //nolint:paralleltest // see above
	d := openDocker(t)
	both := "xpd:" + buildImages(t, d.root, "trixie", "postgresql-15 postgresql-17")
	options := containerOptions{name: "node", image: d.image, port: pickPort(t), volume: d.createVolume("data") + ":/var/lib/xpd"}
	node := d.start(options)
	load := node.startLoad(options.port)
	node.stop()
	node.remove()
	options.image = both
	node = d.start(options)
	awaitPurchases(t, load)
	node.exec("pgctl", "upgrade", "--to", "17", "--yes")
	awaitPurchases(t, load)
	if version := node.query("SHOW server_version"); !strings.HasPrefix(version, "17.") {
		t.Errorf("the server's version is %s", version)
	}
	node.stop()
	if code, log := d.create(containerOptions{name: "old", image: d.image, volume: options.volume}).awaitExit(); code == 0 || !strings.Contains(log, "17") {
		t.Errorf("the image without PostgreSQL 17 exited with code %d:\n%s", code, log)
	}
	node.restart()
	if err := load.checkNothingLost(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestContainer_compose starts the Compose file, and fails over and changes every address under load.
func TestContainer_compose(t *testing.T) { //nolint:paralleltest // see above
	d := openDocker(t)
	names, ports := []string{"n1", "n2", "n3"}, []string{pickPort(t), pickPort(t), pickPort(t)}
	compose := d.openCompose(ports)
	compose("up", "-d")
	find := func(name string) *container { return d.find(strings.TrimSpace(compose("ps", "-q", name))) }
	awaitHealthy := func() {
		t.Helper()
		awaitEvent(t, "a healthy cluster", func() bool { _, err := find("n1").tryExec("pgctl", "status"); return err == nil })
	}
	awaitHealthy()
	load := find("n1").startLoad(ports...)
	survive := func(fault string, inject func(primary *container)) {
		t.Helper()
		old := string(find("n1").readStatus().Primary)
		primary, witness := find(old), find(names[(slices.Index(names, old)+1)%len(names)])
		inject(primary)
		awaitEvent(t, "a failover after "+fault, func() bool { s := witness.readStatus(); return s.Primary != "" && string(s.Primary) != old })
		awaitPurchases(t, load)
		compose("up", "-d", "--force-recreate", old)
		awaitHealthy()
		if failures := load.takeFailures(); len(failures) > 0 {
			t.Errorf("%d requests failed after %s: %v", len(failures), fault, failures[0])
		}
	}
	survive("a kill", (*container).kill)
	survive("a stop", (*container).stop)

	addresses := func() string { return fmt.Sprint(find("n1").address, " ", find("n2").address, " ", find("n3").address) }
	before := strings.Fields(addresses())
	compose("stop")
	// Docker hands out the lowest free address, so each node gets the former address of another node.
	order := slices.Clone(names)
	slices.SortFunc(order, func(a, b string) int {
		return strings.Compare(before[slices.Index(names, a)], before[slices.Index(names, b)])
	})
	for _, name := range append(order[1:], order[0]) {
		compose("up", "-d", "--force-recreate", name)
	}
	for i, address := range strings.Fields(addresses()) {
		if address == before[i] {
			t.Errorf("%s kept its address %s", names[i], address)
		}
	}
	awaitHealthy()
	awaitPurchases(t, load)
	if err := load.checkNothingLost(t.Context()); err != nil {
		t.Error(err)
	}
}
