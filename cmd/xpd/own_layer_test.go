package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// A file with a key and two treatments gives the same experiment on a current node and on a node without POST /v1/apply.
func TestApply_ownLayer(t *testing.T) {
	t.Parallel()
	for name, isOlder := range map[string]bool{"current": false, "older": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := serveStore(t)
			proxy := httputil.NewSingleHostReverseProxy(testkit.Must(url.Parse(node))(t))
			front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isOlder {
					r.URL.Path = strings.Replace(r.URL.Path, "/v1/apply", "/v1/missing", 1)
				}
				proxy.ServeHTTP(w, r)
			}))
			defer front.Close()
			want := func(text string, args ...string) {
				t.Helper()
				var out bytes.Buffer
				err := run(t.Context(), append(args, "--server", front.URL), command.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
				if err != nil || !strings.Contains(out.String(), text) {
					t.Fatalf("xpd %s: %v\n%s\nwant %q", args, err, &out, text)
				}
			}
			file, exported := filepath.Join(t.TempDir(), "banner.yaml"), t.TempDir()
			testkit.NoError(t, os.WriteFile(file, []byte("key: banner\nstate: running\ntreatments: [{key: hidden}, {key: shown}]\n"), 0o600))
			want("create layer banner", "apply", "--yes", "-f", file)
			want("", "apply", "--dry-run", "-f", file) // The command fails if there is a difference.
			want("", "export", exported)
			want("", "apply", "--dry-run", "-f", exported)

			api := testkit.Must(client.New([]string{node}, nil))(t)
			short := client.Definition{Key: "banner", Name: "Banner", Treatments: []client.Arm{{Key: "hidden", Weight: 1}, {Key: "shown", Weight: 1}}}
			e := testkit.Must(api.ReviseExperiment(t.Context(), short, 2))(t)
			if e.Layer != "banner" || len(e.Slots) != 1 || e.Slots[0] != (client.Slots{From: 0, To: 10000}) || e.Name != "Banner" {
				t.Errorf("after a PUT of the running experiment with a new name: %+v", e)
			}
		})
	}
}
