package sinks_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/kafkatest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/readback"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// server is the destination of a sink.
type server struct {
	name, to, ca string
	keys         map[string]string
	kill, resume func()
	read         func() readback.Content
}

func startServers(t *testing.T) []server {
	t.Helper()
	if testing.Short() {
		t.Skip("it takes a minute")
	}
	s3, house := s3test.Start(t, "127.0.0.1"), clickhousetest.Start(t)
	brokers, err := kafkatest.Start(t.Context(), t.TempDir())
	testkit.NoError(t, err)
	t.Cleanup(brokers.Kill)
	got := func(c readback.Content, err error) readback.Content { testkit.NoError(t, err); return c }
	return []server{
		{
			name: "parquet", to: s3.URL("lake"), ca: s3.CA, keys: map[string]string{"id": s3test.ID, "secret": s3test.Secret}, kill: s3.Stop, resume: s3.Resume,
			read: func() readback.Content { return got(readback.Parquet(filepath.Join(s3.Files, "lake"))) },
		},
		{
			name: "kafka", to: brokers.URL(), kill: brokers.Kill, resume: func() { testkit.NoError(t, brokers.Resume(t.Context())) },
			read: func() readback.Content { return got(readback.Kafka(t.Context(), brokers.Brokers, kafkatest.Topic)) },
		},
		{
			name: "clickhouse", to: house.URL("xpd"), kill: house.Kill, resume: house.Resume,
			read: func() (c readback.Content) {
				c.Through, c.Whole = house.Place("xpd")
				c.Records = house.Records("xpd")
				return c
			},
		},
		startWebhook(t),
	}
}

func startWebhook(t *testing.T) server {
	t.Helper()
	hook := &readback.Webhook{Secret: "correct horse"}
	first := httptest.NewServer(hook)
	serving := first.Config
	t.Cleanup(func() { _ = serving.Close() })
	return server{
		name: "webhook", to: first.URL, keys: map[string]string{"secret": hook.Secret}, read: hook.Content,
		kill: func() { testkit.NoError(t, serving.Close()) },
		resume: func() {
			ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", first.Listener.Addr().String())
			testkit.NoError(t, err)
			again := &http.Server{Handler: hook, ReadHeaderTimeout: time.Minute}
			serving = again
			go func() { _ = again.Serve(ln) }() // Serve returns when the server is closed.
		},
	}
}

// bed is a cluster that has the credentials of the given servers.
type bed struct {
	*localcluster.Cluster

	t       *testing.T
	xpd     string
	servers []server
}

func startCluster(t *testing.T, servers []server) *bed {
	t.Helper()
	var keys strings.Builder
	for _, s := range servers {
		for part, key := range s.keys {
			keys.WriteString("sink." + s.name + "." + part + " = " + key + "\n")
		}
	}
	c := clustertest.Start(t, localcluster.Options{}, keys.String())
	return &bed{Cluster: c, t: t, xpd: clustertest.Program(t, "xpd"), servers: servers}
}

// runSinkCommand runs xpd sink and returns its output.
func (b *bed) runSinkCommand(ctx context.Context, args ...string) string {
	b.t.Helper()
	cmd := exec.CommandContext(ctx, b.xpd, slices.Concat([]string{"sink"}, args, []string{"--timeout=3m", "--server", strings.Join(b.URLs(), ",")})...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		b.t.Fatalf("xpd sink %s: %v\n%s", args, err, out)
	}
	return string(out)
}

func (b *bed) await(ctx context.Context, what string, ok func() bool) {
	b.t.Helper()
	if err := poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		b.t.Fatalf("no %s: %v\n%s", what, err, b.runSinkCommand(context.WithoutCancel(ctx), "list"))
	}
}
