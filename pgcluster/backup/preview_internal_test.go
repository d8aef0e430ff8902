package backup

import (
	"maps"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestPreview_countsImportedRows(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if _, err := conn.Exec(t.Context(), `
CREATE TABLE imported (at timestamptz, imported_at timestamptz);
INSERT INTO imported VALUES ('2026-01-01', NULL), ('2026-01-01', '2026-02-01'), ('2026-01-01', '2026-09-01'), ('2026-09-01', NULL);
CREATE TABLE plain AS SELECT at FROM imported`); err != nil {
		t.Fatal(err)
	}
	var r Runner
	r.Tables = []Table{{Name: "imported", Time: "at"}, {Name: "plain", Time: "at"}}
	r.ImportTimes = map[string]string{"imported": "imported_at"}
	target := pgcluster.RestoreTarget{At: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	p, want := pgcluster.RestorePreview{Target: target}, map[string]int64{"imported": 2, "plain": 1}
	if err := r.collectLaterData(t.Context(), conn.Conn(), &p); err != nil || !maps.Equal(p.Rows, want) {
		t.Errorf("the preview counts %v, want %v: %v", p.Rows, want, err)
	}
	r.Tables, p = append(r.Tables, Table{Name: "absent", Time: "at"}), pgcluster.RestorePreview{Target: target}
	if err := r.collectLaterData(t.Context(), conn.Conn(), &p); err == nil || p.Rows != nil {
		t.Errorf("after a failed count, the preview has %v and the error %v, want only an error", p.Rows, err)
	}
}
