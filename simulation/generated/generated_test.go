package generated_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// runProgram runs a program and returns its standard output.
func runProgram(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// startCluster starts a secured cluster with the sample experiments.
func startCluster(t *testing.T) (*localcluster.Cluster, *client.Client) {
	t.Helper()
	cluster := clustertest.Start(t, localcluster.Options{Secure: true}, "")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c, err := cluster.Client()
	testkit.NoError(t, err)
	testkit.NoError(t, simulation.Install(ctx, c, simulation.Samples()))
	return cluster, c
}

// Clients are generated from the OpenAPI document that a node serves. Each client must get a treatment, record an
// exposure and an event, and decode an error response.
func TestClients(t *testing.T) {
	t.Parallel()
	_, oapi := exec.LookPath("oapi-codegen")
	_, ogen := exec.LookPath("ogen")
	switch err := errors.Join(oapi, ogen); {
	case testing.Short():
		t.Skip("needs generators")
	case err != nil && os.Getenv("CI") != "":
		t.Fatal(err)
	case err != nil:
		t.Skipf("%v: make test-servers builds them", err)
	}
	cluster, c := startCluster(t)
	module := t.TempDir()
	testkit.NoError(t, os.CopyFS(module, os.DirFS("testdata")))
	resp, err := (&http.Client{Transport: client.NewTransport(cluster.Trust())}).Get(cluster.URLs()[0] + "/openapi.json")
	testkit.NoError(t, err)
	document, err := io.ReadAll(resp.Body)
	testkit.NoError(t, errors.Join(err, resp.Body.Close()))
	testkit.NoError(t, os.WriteFile(filepath.Join(module, "openapi.json"), document, 0o600))

	for name, generate := range map[string][]string{
		"oapi": {"oapi-codegen", "-generate", "types,client", "-package", "xpd", "-o", "oapi/xpd/xpd.go", "openapi.json"},
		"ogen": {"ogen", "-config", "ogen.yml", "-loglevel", "error", "-package", "xpd", "-target", "ogen/xpd", "openapi.json"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.NoError(t, os.Mkdir(filepath.Join(module, name, "xpd"), 0o700))
			runProgram(t, module, nil, generate...)
			runProgram(t, module, nil, "go", "build", "-buildvcs=false", "-o", name+"/shop", "./"+name)
			got := runProgram(t, module, []string{"XPD_TOKEN=" + cluster.Token(), "SSL_CERT_FILE=" + cluster.CAFile()}, name+"/shop", cluster.URLs()[1], name)

			user := client.Unit{Type: "user", ID: name}
			h, err := c.UnitHistory(t.Context(), user)
			testkit.NoError(t, err)
			if len(h.Assignments) != 1 || h.Assignments[0].ExposedAt == nil || len(h.Events) != 1 ||
				*h.Events[0].ItemsTotal != 5_000_000_000 || h.Events[0].Properties["device"].Any() != "mobile" {
				t.Errorf("stored is %+v, want an exposure and the purchase", h)
			}
			button, err := c.Treatment(t.Context(), user, "checkout_button")
			testkit.NoError(t, err)
			if want := button.StringOr("button", "none") + " confirmed accepted /problems/unauthorized\n"; got != want {
				t.Errorf("the shop printed %q, want %q", got, want)
			}
		})
	}
}
