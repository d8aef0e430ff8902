package slots

import (
	"encoding/binary"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestIsLogicalState_checksFormat(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		version string
		format  uint32
		want    bool
	}{
		{"15", 2, true},
		{"16", 2, false},
		{"16", 3, true},
		{"16", 5, false},
		{"17", 5, true},
		{"99", 3, false},
		{"99", 9, true},
	} {
		v, err := pgcluster.ParseVersion(tt.version)
		if err != nil {
			t.Fatal(err)
		}
		state := make([]byte, slotStateMinimum)
		binary.NativeEndian.PutUint32(state[slotVersionAt:], tt.format)
		binary.NativeEndian.PutUint32(state[slotDatabaseAt:], 5)
		m := Slots{Version: func() pgcluster.Version { return v }}
		if got := m.isLogicalState(state); got != tt.want {
			t.Errorf("PostgreSQL %s accepts format %d: %t, want %t", tt.version, tt.format, got, tt.want)
		}
	}
}
