package hostfacts_test

import (
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// The settings in testdata/postgresql15.json, which the tests of package tuning use, match a real server.
func TestSettings(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	got, err := hostfacts.Settings(t.Context(), conn.Conn())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("../testdata/postgresql15.json")
	if err != nil {
		t.Fatal(err)
	}
	var want map[string]tuning.Setting
	if err := json.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	same := pgtest.Major(t) == "15"
	for _, name := range tuning.Settings() {
		g, w := got[name], want[name]
		if !same { // The rules read the bounds from the server, so only the type and the unit must match across versions.
			w.Context, w.Min, w.Max, w.Enum = g.Context, g.Min, g.Max, g.Enum
		}
		if g.Unit != w.Unit || g.Context != w.Context || g.Type != w.Type || g.Min != w.Min || g.Max != w.Max || !slices.Equal(g.Enum, w.Enum) || g.Value == "" {
			t.Errorf("%s: got %+v, want %+v", name, g, w)
		}
	}
}
