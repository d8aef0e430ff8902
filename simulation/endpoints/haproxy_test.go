package endpoints_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// TestWithoutEndpoints checks the two other ways to connect that the documentation describes: a multi-host connection
// string, and the HAProxy example as it is printed.
func TestWithoutEndpoints(t *testing.T) { //nolint:paralleltest // see TestDrivers
	faulttest.Slow(t)
	c, network := startInNamespaces(t)
	page, err := os.ReadFile("../../docs/operations/connecting.md")
	testkit.NoError(t, err)
	address := fmt.Sprint("127.0.0.1:", pgtest.FreePorts(t, 1)[0])
	replacements := []string{"127.0.0.1:6432", address, "default-server", "default-server check-ssl verify required ca-file " + c.CAFile()}
	for i, m := range c.Members() {
		replacements = append(replacements, fmt.Sprintf("10.0.0.%d:5433", i+1), m.PGAddr())
	}
	example := string(regexp.MustCompile(`listen primary\n(?: +.+\n)+`).Find(page))
	if strings.Count(example, "  server ") != 3 || len(regexp.MustCompile(` 10\.0\.0\.[123]:5433 `).FindAllString(example, -1)) != 3 {
		t.Fatalf("the example has other servers than this test replaces:\n%s", example)
	}
	config := filepath.Join(t.TempDir(), "haproxy.cfg")
	testkit.NoError(t, os.WriteFile(config, []byte(strings.NewReplacer(replacements...).Replace(example)), 0o600))
	haproxy := exec.CommandContext(t.Context(), "/usr/sbin/haproxy", "-db", "-n", "100", "-f", config)
	haproxy.Stderr = t.Output()
	testkit.NoError(t, haproxy.Start())
	runInBackground(t, func() { _ = haproxy.Wait() }) // The end of the test kills HAProxy.

	proxied := []*writer{c.startPgx(t, direct, fmt.Sprintf("postgresql://shop:%s@%s/shop?sslmode=verify-ca&sslrootcert=%s", password, address, c.CAFile()))}
	writers := slices.Concat(proxied, c.startDrivers(t, direct))
	awaitProgress(t, writers)
	testkit.NoError(t, c.KillPostgres(c.status.Primary))
	c.awaitNewEpoch(t)
	awaitProgress(t, writers)
	c.awaitHealthy(t)
	testkit.NoError(t, network.Isolate(t.Context(), c.status.Primary))
	c.awaitNewEpoch(t)
	awaitProgress(t, proxied)
	testkit.NoError(t, network.Heal(t.Context()))
	c.awaitHealthy(t)
	c.checkNothingLost(t, writers)
}
