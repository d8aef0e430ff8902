// Package writerecovery recovers the acknowledged writes that a forced failover or the promotion of a site has lost.
// docs/internals/decisions/lost-writes.md explains the design.
//
// On the returning node, a [Spool] saves the rows in a file and uploads them. On the primary's node, the task of [NewTask] stores the rows.
package writerecovery

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Spool keeps a node's lost writes until the primary has processed them. Each history has the file ID.rows and the manifest ID.json.
// The manifest is written last and is never deleted, so a history is saved only once.
type Spool struct {
	dir     string
	node    pgcluster.NodeID
	log     *slog.Logger
	saved   chan struct{} // wakes Run
	problem atomic.Pointer[finding.Finding]
}

// manifest describes a complete file of rows.
type manifest struct {
	ID      string    `json:"id"`
	Fork    string    `json:"fork"`
	Epoch   uint64    `json:"epoch"`
	SavedAt time.Time `json:"saved_at"`
	Rows    int64     `json:"rows"`
}

// NewSpool returns the spool of the node with the given node directory.
func NewSpool(nodeDir string, node pgcluster.NodeID, log *slog.Logger) *Spool {
	s := &Spool{dir: filepath.Join(nodeDir, "lost-writes"), node: node, log: log, saved: make(chan struct{}, 1)}
	s.reportPending()
	return s
}

// reportPending announces the saved rows, because Run starts only once the node reaches a primary.
func (s *Spool) reportPending() {
	var rows int64
	pending, _ := s.listPending() // Run reports the error.
	for _, m := range pending {
		rows += m.Rows
	}
	if rows > 0 {
		s.problem.Store(&finding.Finding{
			Code: codeUnfinished, Severity: finding.SeverityNotice, Problem: "the node has saved " + words.CountNoun(rows, "row") + " of lost writes in " + s.dir,
			Do: "keep that directory; xpd uploads the rows as soon as the node reaches a primary",
		})
	}
}

func (s *Spool) rowsPath(id string) string     { return filepath.Join(s.dir, id+".rows") }
func (s *Spool) manifestPath(id string) string { return filepath.Join(s.dir, id+".json") }

// IsSaved reports whether Save has succeeded for the history with the given ID.
func (s *Spool) IsSaved(id string) bool {
	_, err := os.Stat(s.manifestPath(id))
	return err == nil
}

// Save reads the rows of a lost history from conn, and saves them durably.
func (s *Spool) Save(ctx context.Context, conn *pgx.Conn, h lostwrites.History) error {
	if err := errors.Join(os.MkdirAll(s.dir, 0o700), atomicfile.SyncDir(filepath.Dir(s.dir))); err != nil {
		return err
	}
	file, err := os.OpenFile(s.rowsPath(h.ID), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	rows, err := extractRows(ctx, conn, h, out)
	if err := errors.Join(err, out.Flush(), file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	content, err := json.Marshal(manifest{ID: h.ID, Fork: h.Fork, Epoch: h.Epoch, SavedAt: time.Now().UTC(), Rows: rows})
	if err == nil {
		err = atomicfile.Replace(s.manifestPath(h.ID), content, 0o600)
	}
	if err != nil {
		return err
	}
	s.log.WarnContext(ctx, "saved the writes that the new primary may lack; pgctl lost-writes shows their recovery", "recovery", h.ID, "rows", rows)
	s.reportPending()
	select {
	case s.saved <- struct{}{}:
	default:
	}
	return nil
}

// listPending returns the manifests whose rows the node still has.
func (s *Spool) listPending() (pending []manifest, err error) {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		id := e.Name()[:len(e.Name())-len(filepath.Ext(e.Name()))]
		if e.Name() != id+".rows" || !s.IsSaved(id) {
			continue
		}
		var m manifest
		content, err := os.ReadFile(s.manifestPath(id))
		if err == nil {
			err = json.Unmarshal(content, &m)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", s.manifestPath(id), err)
		}
		pending = append(pending, m)
	}
	return pending, err
}
