package api_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/poll"
)

// outageDB makes calls wait while down is set, like a cluster without a primary.
type outageDB struct {
	pgstore.DB

	down *atomic.Bool
}

func (d outageDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if err := poll.Until(ctx, 10*time.Millisecond, func(context.Context) (bool, error) { return !d.down.Load(), nil }); err != nil {
		return err
	}
	return d.DB.Do(ctx, fn)
}

func (d outageDB) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return d.Do(ctx, fn)
}

// awaitResponse repeats a request such as "PUT /v1/flags/f" until its response has a status of 2xx and contains want.
func awaitResponse(t *testing.T, node apitest.Server, request, body, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	var got []byte
	err := poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		r, _ := http.NewRequestWithContext(ctx, method, node.URL+path, strings.NewReader(body))
		if r.Header.Set("Content-Type", "application/json"); !strings.HasPrefix(body, "{") {
			r.Header.Set("Content-Type", "text/plain")
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		got, err = io.ReadAll(resp.Body)
		return resp.StatusCode/100 == 2 && strings.Contains(string(got), want), err
	})
	if err != nil {
		t.Fatalf("%s %s returns %s, %v; want %s", request, body, got, err, want)
	}
}

func TestFlags_nodeStartsDuringOutage(t *testing.T) {
	t.Parallel()
	pool, dir, down := apitest.NewDB(t), t.TempDir(), new(atomic.Bool)
	configure := func(o *api.Options) { o.DB, o.CacheDir = outageDB{o.DB, down}, dir }
	first := apitest.Serve(t, pool, configure)
	awaitResponse(t, first, "PUT /v1/segments/staff", `{}`, "")
	awaitResponse(t, first, "PUT /v1/segments/staff/units?type=user", "ann", "")
	awaitResponse(t, first, "PUT /v1/flags/killed", `{"default":false,"rules":[{"value":true}]}`, "")
	awaitResponse(t, first, "POST /v1/flags/killed/switch-off", `{}`, "")
	awaitResponse(t, first, "PUT /v1/flags/tools", `{"default":false,"rules":[{"value":true,"when":"segment('staff')"}]}`, "")
	awaitCachedList := func(base64Length int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if poll.Until(ctx, 20*time.Millisecond, func(context.Context) (bool, error) {
			text, _ := os.ReadFile(filepath.Join(dir, "definitions.json"))
			_, list, _ := strings.Cut(string(text), `"lists":{"staff":"`)
			return strings.Index(list, `"`) == base64Length, nil
		}) != nil {
			t.Fatal("the node has not cached the list")
		}
	}
	awaitResponse(t, first, "POST /v1/aliases", `{"from":{"type":"user","id":"laptop"},"to":{"type":"user","id":"ann"}}`, "")
	awaitCachedList(24)
	awaitResponse(t, first, "POST /v1/aliases", `{"from":{"type":"user","id":"phone"},"to":{"type":"user","id":"ann"}}`, "")
	awaitCachedList(32)

	down.Store(true)
	t.Cleanup(func() { down.Store(false) })
	restarted := apitest.Serve(t, pool, configure)
	for _, node := range []apitest.Server{first, restarted} {
		for id, want := range map[string]string{"phone": `"values":{"killed":false,"tools":true}`, "bob": `"values":{"killed":false,"tools":false}`} {
			awaitResponse(t, node, "POST /v1/treatments", `{"unit":{"type":"user","id":"`+id+`"},"flags":["killed","tools"]}`, want)
		}
	}
	awaitResponse(t, restarted, "POST /ofrep/v1/evaluate/flags/tools", `{"context":{"targetingKey":"ann"}}`, `"value":true`)
	if restarted.Store.Ready() == nil {
		t.Error("a node with only cached definitions is ready")
	}

	down.Store(false)
	awaitResponse(t, first, "POST /v1/flags/killed/switch-on", `{}`, "")
	awaitResponse(t, restarted, "POST /ofrep/v1/evaluate/flags/killed", `{"context":{"targetingKey":"ann"}}`, `"value":true`)
}

func TestRequests_failAtOnceOnANodeThatStartedDuringOutage(t *testing.T) {
	t.Parallel()
	down := new(atomic.Bool)
	down.Store(true)
	node := apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) {
		o.DB, o.MaxBlocked = outageDB{o.DB, down}, func() time.Duration { return 0 }
	})
	const unit = `{"unit":{"type":"user","id":"ann"},`
	for _, path := range []string{"/v1/treatments", "/v1/exposures"} {
		got, _ := send(t, node.Routes, http.MethodPost, path, unit+`"experiments":["a"]}`, "Content-Type", "application/json")
		if !strings.Contains(got, "has been blocked") {
			t.Errorf("POST %s = %s, want the error of a blocked database", path, got)
		}
	}
	down.Store(false)
	awaitResponse(t, node, "POST /v1/treatments", unit+`"flags":["a"]}`, "")
}
