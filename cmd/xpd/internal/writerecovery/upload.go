package writerecovery

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const (
	uploadInterval = time.Second
	uploadTimeout  = time.Minute // for one part
	partBytes      = 512 << 10   // A commit of this size does not delay the commits of requests.
	warnAfter      = time.Minute
)

// Run uploads the saved rows until ctx ends. restoredEpoch returns the epoch of the cluster's last restore, or 0.
func (s *Spool) Run(ctx context.Context, db pgtx.DB, restoredEpoch func() uint64) error {
	for succeededAt := time.Now(); ctx.Err() == nil; {
		var isDone bool
		err := panics.Catch(ctx, "lost writes", func() (err error) {
			isDone, err = s.UploadPending(ctx, db, restoredEpoch())
			return err
		})
		if err == nil {
			succeededAt = time.Now()
			s.problem.Store(nil)
		} else if time.Since(succeededAt) >= warnAfter {
			s.problem.Store(&finding.Finding{
				Code: codeUnfinished, Severity: finding.SeverityWarning, Problem: fmt.Sprintf("the node cannot upload its lost writes: %.300v", err),
				Do: "fix the cause, and xpd will continue; to give the writes up, delete the .rows files in " + s.dir,
			})
		}
		var retry <-chan time.Time
		if !isDone {
			retry = time.After(uploadInterval)
		}
		select {
		case <-ctx.Done():
		case <-retry:
		case <-s.saved:
			succeededAt = time.Now()
		}
	}
	return nil
}

// Findings reports the saved rows that have not reached a primary.
func (s *Spool) Findings() []finding.Finding {
	if f := s.problem.Load(); f != nil {
		return []finding.Finding{*f}
	}
	return nil
}

// UploadPending uploads the rows that the database lacks, and deletes the files that are no longer needed. It reports whether no file is left.
func (s *Spool) UploadPending(ctx context.Context, db pgtx.DB, restoredEpoch uint64) (isDone bool, err error) {
	pending, err := s.listPending()
	left := len(pending)
	for _, m := range pending {
		isFinished := m.Epoch < restoredEpoch
		if isFinished {
			s.log.WarnContext(ctx, "discarding saved lost writes, because the cluster has since been restored from a backup", "recovery", m.ID)
		} else if isFinished, err = s.upload(ctx, db, m); err != nil {
			return false, err
		}
		if isFinished {
			if err := atomicfile.Remove(s.rowsPath(m.ID)); err != nil {
				return false, err
			}
			left--
		}
	}
	return left == 0 && err == nil, err
}

// upload sends the rest of a file to the primary, and reports whether the primary has processed all of its rows.
func (s *Spool) upload(ctx context.Context, db pgtx.DB, m manifest) (isFinished bool, err error) {
	var uploaded int64
	err = writeWithTimeout(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		// The update makes the commit wait for the standbys, which must have the result before the file is deleted.
		return tx.QueryRow(ctx, `
INSERT INTO recovery AS r (id, node, fork, saved_at, total) VALUES ($1, $2, $3, $4, $5) ON CONFLICT (id) DO UPDATE SET total = r.total
RETURNING uploaded, finished_at IS NOT NULL`, m.ID, s.node, m.Fork, m.SavedAt, m.Rows).Scan(&uploaded, &isFinished)
	})
	if err != nil || uploaded == m.Rows {
		return isFinished, err
	}
	file, err := os.Open(s.rowsPath(m.ID))
	if err != nil {
		return false, err
	}
	defer file.Close()
	var part []byte
	for no, in := int64(0), bufio.NewReader(file); no < m.Rows; no++ {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return false, fmt.Errorf("read row %d of %s: %w", no+1, file.Name(), err)
		}
		if no >= uploaded {
			part = fmt.Appendf(part, "%s\t%d\t%s", m.ID, no, line)
		}
		if len(part) >= partBytes || no == m.Rows-1 {
			if err := uploadPart(ctx, db, m.ID, uploaded, no+1, part); err != nil {
				return false, err
			}
			part, uploaded = part[:0], no+1
		}
	}
	return false, nil
}

// uploadPart stores the rows with the numbers from first up to end, unless an earlier attempt has done so.
func uploadPart(ctx context.Context, db pgtx.DB, id string, first, end int64, part []byte) error {
	return writeWithTimeout(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		var uploaded int64
		if err := tx.QueryRow(ctx, `SELECT uploaded FROM recovery WHERE id = $1 FOR UPDATE`, id).Scan(&uploaded); err != nil || uploaded == end {
			return err
		} else if uploaded != first {
			return errors.New("the primary has lost a part of the upload")
		}
		const copySQL = `COPY lost_write (recovery, no, kind, unit_key, other_key, at, data) FROM STDIN`
		if _, err := tx.Conn().PgConn().CopyFrom(ctx, bytes.NewReader(part), copySQL); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE recovery SET uploaded = $2 WHERE id = $1`, id, end)
		return err
	})
}

func writeWithTimeout(ctx context.Context, db pgtx.DB, fn pgtx.Func) error {
	ctx, cancel := context.WithTimeout(ctx, uploadTimeout)
	defer cancel()
	return pgtx.Write(ctx, db, fn)
}
