package links_test

import (
	"errors"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func TestStore(t *testing.T) {
	t.Parallel()
	ctx, s := t.Context(), storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10))
	if _, err := s.CreateExperiment(ctx, storetest.EvenSplit("draft", "page", 10, 20)); err != nil {
		t.Fatal(err)
	}
	store, expires := s.Links(), time.Now().Add(time.Hour)
	if _, err := store.Share(ctx, experiment.Link{Experiment: "missing", ExpiresAt: expires}); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("Share() of a missing experiment = %v, want ErrNotFound", err)
	}
	for field, k := range map[string]experiment.Link{"experiment": {Experiment: "draft"}, "run": {Experiment: "button", Run: 2}} {
		_, err := store.Share(ctx, k)
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || invalid.Field != field {
			t.Errorf("Share(%+v) = %v, want an invalid %s", k, err, field)
		}
	}

	link, err := store.Share(ctx, experiment.Link{Experiment: "button", ExpiresAt: expires})
	if err != nil {
		t.Fatal(err)
	}
	if found, err := store.Find(ctx, link.Secret); err != nil || found.ID != link.ID || found.Run != 1 {
		t.Errorf("Find() = %+v, %v, want link %s to run 1", found, err, link.ID)
	}
	for range 2 { // the second call is a retry
		if err := store.End(ctx, "button", link.ID); err != nil {
			t.Errorf("End() = %v", err)
		}
	}
	if all, err := store.Links(ctx, "button"); err != nil || len(all) != 0 {
		t.Errorf("Links() after End() = %v, %v, want no links", all, err)
	}
}
