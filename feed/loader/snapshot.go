package loader

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/internal/filename"
	"github.com/xpd-platform/xpd/feed/source"
)

// The files of a snapshot feed hold the full content of its table. The feed loads them into a staging table. That table
// has no key, so each new version of a file replaces the file's rows. When all files are loaded, one transaction makes
// the feed's table equal to the staging table. Readers therefore never see a mix of two exports.

func stagingName(feedID int32) string { return fmt.Sprint("_snapshot_", feedID) }

// snapshotTableName returns the name of the table that a feed fills in snapshot mode, or "".
func snapshotTableName(f feed.Feed) string {
	if !f.To.IsSnapshot() {
		return ""
	}
	return f.To.Table.Name
}

func dropStagingTable(ctx context.Context, tx pgx.Tx, feedID int32) error {
	_, err := tx.Exec(ctx, `DROP TABLE IF EXISTS `+pgx.Identifier{feed.Schema, stagingName(feedID)}.Sanitize())
	return err
}

// resetSnapshot makes a feed load its files again, after the table that receives their rows has changed.
func resetSnapshot(ctx context.Context, tx pgx.Tx, feedID int32) error {
	var b pgx.Batch
	b.Queue(`DELETE FROM feed_file WHERE feed = $1 AND state <> 'skipped'`, feedID)
	b.Queue(`DELETE FROM feed_reject WHERE feed = $1`, feedID)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}
	return dropStagingTable(ctx, tx, feedID)
}

// emptySum returns the checksum of a file without a single byte, which is what a failed export leaves.
func emptySum() string { return fmt.Sprintf("%x", sha256.Sum256(nil)) }

// snapshotStateSQL returns whether all files named in $2 are loaded or skipped, and whether any loaded file has content.
// $3 is the checksum of an empty file, and $4 is blankRemark.
const snapshotStateSQL = `
SELECT count(*) FILTER (WHERE state IN ('loaded', 'skipped')) = cardinality($2::text[]),
	coalesce(bool_or(state = 'loaded' AND sum <> $3 AND $4 <> ALL (remarks)), false)
FROM feed_file WHERE feed = $1 AND name IN (SELECT unnest($2::text[]))`

// publishSnapshot updates the feed's table if the listed files are a complete export: all are loaded, none has changed since
// the listing, and none lacks the marker file that signals a complete upload. It sets r.unpublished otherwise.
func (r *run) publishSnapshot(ctx context.Context, from Source, listed []source.File) error {
	if r.unpublished = true; r.waiting > 0 || len(listUnmarked(from)) > 0 {
		return nil
	}
	relisted, err := from.List(ctx)
	if err != nil {
		return err
	}
	if len(listUnmarked(from)) > 0 || !slices.EqualFunc(listed, relisted, func(a, b source.File) bool { return a.Name == b.Name && a.Stamp == b.Stamp }) {
		r.waiting++ // The export continued during the load.
		return nil
	}
	names := listNames(listed)
	states, err := queryRows[struct{ Complete, HasData bool }](ctx, r.o.Store.DB, snapshotStateSQL, r.id, names, emptySum(), blankRemark)
	switch {
	case err != nil, !states[0].Complete:
		return err
	case !states[0].HasData:
		r.warnings = append(r.warnings, "the source has no file with content, so "+r.To.String()+" is unchanged. To empty the table, export a file with only a header")
		return nil
	}
	if err := r.prepareDestination(ctx); err != nil {
		return err
	}
	r.unpublished = false
	return r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error { return r.replaceTableRows(ctx, tx, st, names) })
}

// replaceTableRows deletes the records and rows of files that are not among names, and copies the staging table to the feed's table.
// st.Loads counts the feed's changes, and st.Published is the value of st.Loads at the last copy.
func (r *run) replaceTableRows(ctx context.Context, tx pgx.Tx, st *state, names []string) error {
	if st.Running == nil {
		return errSuperseded
	}
	var gone []string
	if err := tx.QueryRow(ctx, missingFilesSQL, r.id, names, true).Scan(&gone); err != nil || len(gone) == 0 && st.Published == st.Loads {
		return err
	}
	var b pgx.Batch
	b.Queue(`DELETE FROM feed_file WHERE feed = $1 AND name = ANY ($2)`, r.id, gone)
	b.Queue(`DELETE FROM feed_reject WHERE feed = $1 AND file = ANY ($2)`, r.id, gone)
	b.Queue(`DELETE FROM `+r.table().name()+` WHERE _feed = $1 AND _file = ANY ($2)`, r.Name, gone)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("cannot delete the records of files that the source no longer has: %w", err)
	}
	removed, err := table{r.To.Table, r.Name}.copyFrom(ctx, tx, r.table(), names)
	if err != nil {
		return fmt.Errorf("update %s: %w", r.To, err)
	}
	st.Running.Removed += removed
	st.Loads++ // so that the feed's SQL runs, even if files were only removed
	st.Published = st.Loads
	return nil
}

// copyFrom makes the feed's rows in t equal to the rows of staging, and returns how many rows it deleted.
// Of rows with the same key, the last row of the last of the files wins. Unchanged rows are not written.
func (t table) copyFrom(ctx context.Context, tx pgx.Tx, staging table, files []string) (removed int64, err error) {
	// The staging table has no index on the key, and may have no statistics yet.
	if _, err := tx.Exec(ctx, `SET LOCAL enable_nestloop = off; SET LOCAL jit = off`); err != nil {
		return 0, err
	}
	key, compared := quoteColumns("", t.key()), append(t.Columns.Names(), "_feed", "_file", "_line")
	columns := append(slices.Clone(compared), "_loaded")
	sameKey := `(` + quoteColumns("was.", t.key()) + `) = (` + quoteColumns("staged.", t.key()) + `)`
	tag, err := tx.Exec(ctx, `DELETE FROM `+t.name()+` was WHERE _feed = $1 AND NOT EXISTS (SELECT FROM `+staging.name()+` staged WHERE `+sameKey+`)`, t.feed)
	if err != nil {
		return 0, err
	}
	ranks := make(map[string]int, len(files))
	for i, name := range slices.SortedFunc(slices.Values(files), filename.Compare) {
		ranks[name] = i
	}
	_, err = tx.Exec(ctx, `
		INSERT INTO `+t.name()+` (`+quoteColumns("", columns)+`)
		SELECT * FROM (SELECT DISTINCT ON (`+key+`) `+quoteColumns("", columns)+` FROM `+staging.name()+`
			ORDER BY `+key+`, ($1::jsonb -> _file)::integer DESC NULLS LAST, _line DESC) staged
		WHERE NOT EXISTS (
			SELECT FROM `+t.name()+` was WHERE `+sameKey+` AND ROW (`+quoteColumns("was.", compared)+`) IS NOT DISTINCT FROM ROW (`+quoteColumns("staged.", compared)+`))
		ON CONFLICT (`+key+`) DO UPDATE SET (`+quoteColumns("", columns)+`) = ROW (`+quoteColumns("excluded.", columns)+`)`, ranks)
	return tag.RowsAffected(), err
}
