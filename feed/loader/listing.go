package loader

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/words"
)

// listUnmarked returns the files that the last listing excluded because their marker file, which signals a complete
// upload, is missing or outdated.
func listUnmarked(from Source) []source.File {
	if s, ok := from.(interface{ Unmarked() []source.File }); ok {
		return s.Unmarked()
	}
	return nil
}

func listNames(files []source.File) []string {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.Name
	}
	return names
}

// findUnloaded returns the stored record of each file that is new, changed or unfinished. The record of a new file is
// the zero value.
//
// The stamp (the change indicator) of a local file has the size, the modification time and the inode change time. Release
// 0.3 stored only the first two. findUnloaded completes such stamps without reading the files.
func (r *run) findUnloaded(ctx context.Context, files []source.File) (map[string]file, error) {
	unloaded, err := r.queryPendingFiles(ctx, files)
	if err != nil {
		return nil, err
	}
	var names, stamps []string
	for _, f := range files {
		if previous := unloaded[f.Name]; previous.isDone() && previous.Stamp != "" && strings.HasPrefix(f.Stamp, previous.Stamp+" ") {
			names, stamps = append(names, f.Name), append(stamps, f.Stamp)
			delete(unloaded, f.Name)
		}
	}
	if len(names) == 0 {
		return unloaded, nil
	}
	return unloaded, r.writeState(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
		_, err := tx.Exec(ctx, `
			UPDATE feed_file f SET stamp = listed.stamp FROM unnest($2::text[], $3::text[]) listed (name, stamp)
			WHERE f.feed = $1 AND f.name = listed.name AND starts_with(listed.stamp, f.stamp || ' ')`, r.id, names, stamps)
		return err
	})
}

// hasSameSizeAndTime reports whether the stamps of a local file differ at most in the inode change time,
// as they do after chmod or chown.
func hasSameSizeAndTime(stamp, other string) bool {
	a, b := strings.Fields(stamp), strings.Fields(other)
	return len(a) == 3 && len(b) == 3 && slices.Equal(a[:2], b[:2])
}

// warnOfUnmarked warns of new or changed files that wait for their marker file. unloaded is the result of findUnloaded.
func (r *run) warnOfUnmarked(unmarked []source.File, unloaded map[string]file) {
	names := slices.DeleteFunc(listNames(unmarked), func(name string) bool {
		_, waits := unloaded[name]
		return !waits && !r.To.IsSnapshot() // a snapshot waits for the markers of loaded files too
	})
	if len(names) > 0 {
		r.warnings = append(r.warnings, fmt.Sprintf("the marker %s is missing or older than the file for %s, such as %s. The sender must write the marker after each upload",
			r.From.Marker, words.CountNoun(len(names), "file"), names[0]))
	}
}

// missingFilesSQL returns the known files that are not among the names $2. Unless $3 is true, it
// returns only files from which rows were loaded.
const missingFilesSQL = `
SELECT ARRAY(SELECT name FROM feed_file WHERE feed = $1 AND ($3 OR parts > 0) EXCEPT SELECT unnest($2::text[]) ORDER BY 1)`

// warnOfMissing warns of loaded files that have left the source, unless the feed sets to.table.snapshot. Only tables
// need the warning. The other destinations recognize a row under any file name.
func (r *run) warnOfMissing(ctx context.Context, present []source.File) error {
	if r.To.Table == nil || r.To.Table.Snapshot != nil || r.From.Kind() == feed.HTTP {
		return nil
	}
	rows, err := queryRows[struct{ Names []string }](ctx, r.o.Store.DB, missingFilesSQL, r.id, listNames(present), false)
	if err != nil || len(rows[0].Names) == 0 {
		return err
	}
	effect := "a new export under other names adds the same rows again"
	if len(r.To.Table.Key) > 0 {
		effect = "the table keeps rows that the source has deleted"
	}
	r.warnings = append(r.warnings, fmt.Sprintf("the source no longer has %s, such as %s. The loaded rows stay, so %s. "+
		"Set to.table.snapshot to true if the files are the full content of the table, or to false to keep the rows without this warning",
		words.CountNoun(len(rows[0].Names), "loaded file"), rows[0].Names[0], effect))
	return nil
}
