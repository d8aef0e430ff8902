package provider_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// A batch job evaluates more units than the memory queue holds, before the first exposure is sent.
func TestProvider_batchJob(t *testing.T) {
	t.Parallel()
	const units, room = 120, 20
	for name, folder := range map[string]string{"spool": t.TempDir(), "memory": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, ctx := serve(t), contextWithTimeout(t)
			p := n.newProvider(local.Options{Folder: folder, Recorder: client.RecorderOptions{Room: room, Every: time.Hour}})
			c := newSDKClient(t, "", p)
			for i := range units {
				_, err := c.StringValue(ctx, "button", "", openfeature.NewEvaluationContext(fmt.Sprint("u", i), nil))
				testkit.NoError(t, err)
			}
			err, exposed := p.ShutdownWithContext(ctx), 0
			for i := range units {
				h, err := n.c.UnitHistory(ctx, client.Unit{Type: "user", ID: fmt.Sprint("u", i)})
				if testkit.NoError(t, err); h.Assignments[0].ExposedAt != nil {
					exposed++
				}
			}
			if folder != "" && (err != nil || exposed != units) || folder == "" && (!errors.Is(err, client.ErrFull) || exposed != room) {
				t.Errorf("Shutdown() = %v with %d of %d units exposed", err, exposed, units)
			}
			if dropped := p.Dropped(); dropped != uint64(units-exposed) {
				t.Errorf("Dropped() = %d, want %d", dropped, units-exposed)
			}
		})
	}
}
