package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestInstallByHand runs every command in the section "By hand" of docs/operations/install.md as written,
// on hosts that have nothing but Debian. After a switchover, the cluster must serve a treatment, and a report from the engine.
func TestInstallByHand(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	installByHand(t)
}

// useInstallation continues in the shell of the page's commands, with the page's variables and tokens.
const useInstallation = `
pgctl switchover --yes
timeout 60 sh -c 'until pgctl status; do sleep 1; done'
node=${PGCTL_SERVER%%,*}
post() { curl -sS --fail-with-body --noproxy '*' --cacert tls/ca.crt -H "Authorization: Bearer $(cat "$1")" "https://$node:8300/v1/$2" --json "$3"; }
post me.token layers '{"key": "checkout", "unit_type": "user"}'
post me.token experiments '{"key": "button", "layer": "checkout", "slots": [{"from": 0, "to": 10000}],
  "treatments": [{"key": "blue", "weight": 1, "control": true}, {"key": "green", "weight": 1}]}'
xpd experiment start button --server "$node" --ca tls/ca.crt --token-file me.token
post shop.token treatments '{"unit": {"type": "user", "id": "bob"}, "experiments": ["button"]}'
post shop.token exposures '{"unit": {"type": "user", "id": "bob"}, "experiments": ["button"]}'
export XPD_SERVER=$node XPD_CA=tls/ca.crt XPD_TOKEN_FILE=me.token
await_engine() { timeout 120 sh -c 'until xpd report button --json | grep "engine.*duckdb"; do sleep 0.5; done'; }
await_engine
ssh "root@$node" sh -e <<'END'
xpd=$(systemctl show --value -p MainPID xpd)
for pid in $(cat /proc/$xpd/task/*/children); do
  grep -qsx xpd-engine /proc/$pid/comm || continue
  chrt -p $pid
  echo "OOM score $(cat /proc/$pid/oom_score_adj), $(systemctl show -p OOMPolicy xpd)"
  kill -KILL $pid
done
END
await_engine
ssh "root@$node" systemctl show -p NRestarts xpd
`

func installByHand(t *testing.T) {
	t.Helper()
	lab, root := startFreshHosts(t, "n1", "n2", "n3")
	dir := lab.dir
	checkout := filepath.Join(dir, "checkout")
	buildPackage(t, root, checkout)
	script := readDocCommands(t, filepath.Join(root, "docs", "operations", "install.md"), "By hand")
	script = strings.ReplaceAll(script, "10.0.0.", strings.TrimSuffix(lab.addr("n1"), "11"))
	patient := strings.Replace(script, "pgctl status\n", "timeout 120 sh -c 'until pgctl status; do sleep 1; done'\n", 1)
	if patient == script {
		t.Fatal("the page does not look at the cluster any more")
	}
	env := []string{"PATH=" + writeSSHWrappers(t, lab) + ":" + os.Getenv("PATH")}
	began := time.Now()
	out, err := runProgram(t.Context(), checkout, env, "bash", "-euc", patient+useInstallation)
	if err != nil {
		log, _ := runProgram(t.Context(), dir, env, "ssh", "root@"+lab.addr("n1"), "journalctl --unit xpd --no-pager --lines 20")
		t.Fatalf("%v\n%s\non n1:\n%s", err, out, log)
	}
	t.Logf("installed in %s", time.Since(began).Round(time.Second))
	for _, want := range []string{"switchover from", `"reason":"assigned"`, "SCHED_IDLE", "OOM score 1000, OOMPolicy=continue", "NRestarts=0"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

// startFreshHosts starts hosts that have only Debian installed. It also returns the root of the checkout.
func startFreshHosts(t *testing.T, names ...string) (_ *network, root string) {
	t.Helper()
	if testing.Short() {
		t.Skip("it makes hosts")
	}
	if err := checkPrerequisites(t.Context()); err != nil {
		t.Skipf("no package was installed on any host, for %v", err)
	}
	if _, err := ensureImage(t.Context()); err != nil { // For example, Debian's packages may be unavailable.
		t.Skipf("no package was installed on any host: %v", err)
	}
	root = strings.TrimSpace(mustRun(t, ".", nil, "go", "list", "-m", "-f", "{{.Dir}}"))
	lab, err := openNetwork(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := lab.close(); err != nil {
			t.Error(err)
		}
	})
	if err := lab.start(t.Context(), names...); err != nil {
		t.Fatal(err)
	}
	return lab, root
}

// readDocCommands returns the commands under one heading of a documentation page.
func readDocCommands(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, part, ok := strings.Cut(string(text), "# "+heading+"\n")
	if !ok {
		t.Fatalf("%s has no part %s", page, heading)
	}
	part, _, _ = strings.Cut(part, "\n## ")
	var script strings.Builder
	for line := range strings.Lines(part) {
		if command, ok := strings.CutPrefix(line, "    "); ok {
			script.WriteString(command)
		}
	}
	return script.String()
}

// writeSSHWrappers returns a directory with ssh and scp scripts that use the hosts' key, like an operator's own SSH
// configuration.
func writeSSHWrappers(t *testing.T, lab *network) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ssh", "scp"} {
		text := fmt.Sprintf("#!/bin/sh\nexec /usr/bin/%s %s \"$@\"\n", name, strings.Join(lab.sshOptions(), " "))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// buildPackage fills checkout/bin with the files that make build package produces.
func buildPackage(t *testing.T, root, checkout string) {
	t.Helper()
	mustRun(t, root, nil, "scripts/install-tool.sh", filepath.Join(root, ".tools", "bin"), "github.com/goreleaser/nfpm/v2/cmd/nfpm", "v2.48.0")
	arch := strings.TrimSpace(mustRun(t, root, nil, "dpkg", "--print-architecture"))
	env := []string{"NFPM=" + filepath.Join(root, ".tools", "bin", "nfpm"), "ARCHS=" + arch, "BIN=" + filepath.Join(checkout, "bin"), "COMPRESSION=gzip"}
	mustRun(t, root, env, "scripts/package.sh")
	mustRun(t, filepath.Join(checkout, "bin"), nil, "sh", "-c", "mv "+arch+"/* . && rmdir "+arch)
}
