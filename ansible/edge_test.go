package ansible_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

// The role edge derives its configuration from the inventory of the cluster, and waits until the edge is online. The test skips
// the tasks that need apt and systemd.
func TestEdge_configuration(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible-playbook"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	var probes atomic.Int32
	edge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/online" || probes.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer edge.Close()
	dir, etc := t.TempDir(), t.TempDir()
	address := edge.Listener.Addr().String()
	files := map[string]any{
		"hosts.json": map[string]any{
			"xpd": map[string]any{
				"vars":  map[string]any{"cluster_name": "shop", "cluster_http_port": 9300},
				"hosts": map[string]any{"n1": map[string]any{"ansible_host": "192.0.2.1"}, "n2": map[string]any{"cluster_address": "2001:db8::2"}},
			},
			"edge": map[string]any{"hosts": map[string]any{"web1": map[string]any{
				"edge_flags": map[string]any{"lease": "30s", "listen": []string{address}}, "ansible_python_interpreter": "{{ ansible_playbook_python }}",
			}}},
		},
		"vars.json": map[string]any{"edge_etc": map[string]string{"path": etc, "owner": strconv.Itoa(os.Getuid()), "group": strconv.Itoa(os.Getgid())}},
		"play.json": []any{map[string]any{"hosts": "edge", "gather_facts": false, "tasks": []any{
			map[string]any{"include_role": map[string]string{"name": "edge", "tasks_from": "configure"}},
			map[string]any{"include_role": map[string]string{"name": "edge", "tasks_from": "wait"}},
			map[string]any{"meta": "end_play"}, // The handlers need systemd.
		}}},
		"shop.private/tls/ca.crt": "certificate", "shop.private/edge.token": "token",
	}
	for name, content := range files {
		text, err := json.Marshal(content)
		path := filepath.Join(dir, name)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "ansible-playbook", "-c", "local", "-i", dir+"/hosts.json", "-e", "@"+dir+"/vars.json", dir+"/play.json")
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_ROLES_PATH=roles")
	if out, err := cmd.CombinedOutput(); err != nil || probes.Load() != 2 {
		t.Fatalf("ansible-playbook: %v after %d probes, want success after 2:\n%s", err, probes.Load(), out)
	}

	var got map[string]any
	text, err := os.ReadFile(filepath.Join(etc, "edge.yaml"))
	if err := errors.Join(err, yaml.Unmarshal(text, &got)); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"server": []any{"192.0.2.1:9300", "[2001:db8::2]:9300"}, "ca": etc + "/ca.crt", "token-file": etc + "/edge.token",
		"dir": "/var/lib/xpd-edge", "lease": "30s", "listen": []any{address},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("edge.yaml (-want +got):\n%s", diff)
	}
	if info, err := os.Stat(filepath.Join(etc, "edge.token")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("edge.token: %v, %v; want the mode 0600", info, err)
	}
}
