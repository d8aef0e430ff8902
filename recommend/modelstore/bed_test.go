package modelstore_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/recommend/httpapi"
	"github.com/xpd-platform/xpd/recommend/modelstore"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

const (
	shopToken = "xpd_shop"
	pageToken = "xpd_page"
)

func checkEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// node is an xpd node with its own clock, which only the test advances.
type node struct {
	*client.Client
	pgtest.DB

	t       *testing.T
	url     string
	origin  string // the origin of the application's web pages, which are empty
	models  client.Models
	signing string // the key that signs user tokens

	ahead        atomic.Int64 // how far the test has advanced the clock
	here, down   atomic.Bool
	calls, looks atomic.Int64                  // the numbers of database calls and of clock reads
	reading      atomic.Pointer[chan struct{}] // blocks a training after it has read its data
	read         atomic.Int64
}

func (n *node) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	n.calls.Add(1)
	return n.DB.Do(ctx, fn)
}

func (n *node) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if n.calls.Add(1); n.down.Load() {
		return context.DeadlineExceeded
	}
	return n.DB.Read(ctx, fn)
}

// ReadLong runs fn twice, as happens when a standby fails at the end of a read.
func (n *node) ReadLong(ctx context.Context, _ string, fn func(context.Context, *pgx.Conn) error) error {
	_ = n.DB.Read(ctx, fn)
	err := n.DB.Read(ctx, fn)
	held := n.reading.Load()
	if n.read.Add(1); held != nil {
		select {
		case <-*held:
		case <-n.t.Context().Done():
		}
	}
	return err
}

func newGuard(t *testing.T, logger *slog.Logger, origin string) (_ *access.Guard, signing string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "shop assign,ingest,experimenter sha256:%x\nweb page sha256:%x\n",
		sha256.Sum256([]byte(shopToken)), sha256.Sum256([]byte(pageToken))), 0o600))
	tokens, err := access.Open(file, logger)
	testkit.NoError(t, err)
	secret := pgcluster.Secret("0123456789abcdef0123456789abcdef")
	signing, err = access.SigningKey(secret, access.Entry{
		Name: "shop", Roles: []access.Role{access.RoleAssign, access.RoleIngest}, Hash: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(shopToken))),
	})
	testkit.NoError(t, err)
	return access.New(access.Options{Tokens: tokens, SigningSecret: secret, Origins: []string{origin}, Logger: logger, Registry: prometheus.NewRegistry()}), signing
}

func startNode(t *testing.T, pool *pgxpool.Pool, trains bool) *node {
	t.Helper()
	n, logger, began := &node{t: t, DB: pgtest.DB{Pool: pool}}, slog.New(slog.DiscardHandler), time.Now()
	n.here.Store(trains)
	pages := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html>") }))
	t.Cleanup(pages.Close)
	n.origin = pages.URL
	guard, signing := newGuard(t, logger, n.origin)
	service, err := api.New(api.Options{
		DB: n.DB, Now: time.Now, Logger: logger, Registry: prometheus.NewRegistry(), Guard: guard,
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, pool.Config().ConnConfig) },
	})
	testkit.NoError(t, err)
	s := modelstore.New(modelstore.Options{
		DB: n, Definitions: pgstore.Beside{Store: service.Store}, Tick: 20 * time.Millisecond, Patience: time.Minute, Logger: logger, Registry: prometheus.NewRegistry(),
		Ready: service.Store.Ready,
		Now:   func() time.Time { n.looks.Add(1); return began.Add(time.Duration(n.ahead.Load())) },
	})
	server := httptest.NewServer(service.Handler(api.Node{
		Ready: service.Store.Ready, Metrics: http.NotFoundHandler(),
		Tables: []route.Table{httpapi.Table(httpapi.Options{Recommend: s.Recommend, Models: s.Store(), Rules: s.Rules(), Guard: guard, Logger: logger})},
	}))
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{service.Run, s.Run, modelstore.Trainer{Server: s, Here: n.here.Load}.Run} {
		running.Go(func() {
			if err := run(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(func() {
		server.Close()
		running.Wait()
	})
	n.Client, err = client.NewWith([]string{server.URL}, client.Options{Token: shopToken, Strict: true, GiveUp: 2 * time.Minute, HedgeAfter: -1})
	testkit.NoError(t, err)
	n.url, n.models, n.signing = server.URL, n.Models(), signing
	return n
}

func user(id string) client.Unit { return client.Unit{Type: "user", ID: id} }

func (n *node) recordInteractions(id, eventType string, items ...string) {
	n.t.Helper()
	var events []client.Event
	for _, item := range items {
		events = append(events, client.ItemEvent(user(id), eventType, item))
	}
	n.record(events...)
}

func (n *node) record(events ...client.Event) {
	n.t.Helper()
	_, err := n.Record(n.t.Context(), events)
	testkit.NoError(n.t, err)
}

// recordPurchases records that the given number of units each bought all the items.
func (n *node) recordPurchases(people int, items ...string) {
	n.t.Helper()
	var events []client.Event
	for i := range people {
		for _, item := range items {
			events = append(events, client.ItemEvent(user(fmt.Sprint(items, i)), client.EventBought, item))
		}
	}
	n.record(events...)
}

const together = client.ModelBoughtTogether

// startGroceryNode starts a node with a trained model. Milk is the most popular item, tea is bought with a pot, and nails are bought with a hammer.
func startGroceryNode(t *testing.T) *node {
	t.Helper()
	n := startNode(t, pgtest.NewMigrated(t, migrations.Apply), true)
	n.recordPurchases(9, "milk")
	n.recordPurchases(6, "tea", "pot")
	n.recordPurchases(3, "nail", "hammer")
	n.trainModel(together)
	return n
}

func (n *node) trainModel(name string) client.Model {
	n.t.Helper()
	_, _ = n.models.Train(n.t.Context(), name) // The call fails if the model does not exist yet.
	m, err := tastes.Train(n.t.Context(), n.Client, name, client.ModelSettings{})
	testkit.NoError(n.t, err)
	testkit.Await(n.t, "new version", func() bool { return n.fetchRecommendations("nobody", name, 1).Version == m.Serving.Version })
	return m
}

func (n *node) fetchRecommendations(id, model string, limit int) client.Recommendations {
	n.t.Helper()
	answer, err := n.Client.Models().Recommend(n.t.Context(), client.RecommendQuery{Unit: user(id), Model: model, Limit: limit})
	testkit.NoError(n.t, err)
	return answer
}

func (n *node) fetchItems(id string, limit int) (items []string) {
	n.t.Helper()
	for _, one := range n.fetchRecommendations(id, together, limit).Items {
		items = append(items, one.Item)
	}
	return items
}

func (n *node) queryCount(sql string) (found int) {
	n.t.Helper()
	testkit.NoError(n.t, n.Pool.QueryRow(n.t.Context(), sql).Scan(&found))
	return found
}
