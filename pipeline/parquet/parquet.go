// Package parquet implements the Parquet sink, which writes batches to a directory or to S3:
//
//	_place.json                          written last: the offset up to which all files exist
//	TABLE/day=2026-03-01/BATCH.parquet   the rows of one batch
//	TABLE/day=1970-01-01/columns.parquet no rows: query engines reject a table without a file
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package parquet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// store is a destination for files: a directory or an S3 bucket.
type store interface {
	// put creates or replaces a file, atomically and durably.
	put(ctx context.Context, name string, content []byte) error
	// get returns a file's content, or nil if the file does not exist.
	get(ctx context.Context, name string) ([]byte, error)
	// list returns up to limit files of a table whose names sort later than after, in order.
	list(ctx context.Context, table, after string, limit int) ([]object, error)
	// readRange returns exactly length bytes of a file.
	readRange(ctx context.Context, name string, offset, length int64) ([]byte, error)
	close()
}

// markerFile holds the offset of the last batch, and whether the backfill was complete at that offset ("whole").
const markerFile = "_place.json"

type writer struct {
	sink         pipeline.Sink
	store        store
	wroteSchemas bool // every table has its empty schema file
	foundMarker  bool // the check before the current batch (Has) found the marker file
}

// Open checks that files can be written at the sink's address, and leaves none there.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	w := &writer{sink: s}
	var err error
	if strings.HasPrefix(s.To, "/") {
		w.store, err = openDirectory(ctx, s.To)
	} else {
		w.store, err = openBucket(ctx, s, keys)
	}
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	byTable := map[string][]pipeline.Record{}
	for _, r := range b.Records {
		byTable[r.Table.Name] = append(byTable[r.Table.Name], r)
	}
	for _, t := range pipeline.Tables() {
		if !w.wroteSchemas && w.sink.Wants(t.Name) {
			if err := w.writeFile(ctx, t, time.Unix(0, 0), "columns", nil); err != nil {
				return err
			}
		}
		if records := byTable[t.Name]; len(records) > 0 {
			if err := w.writeFile(ctx, t, b.Day, b.ID, records); err != nil {
				return err
			}
		}
	}
	w.wroteSchemas = true
	if err := w.checkMarker(ctx, b.Through.Generation); err != nil {
		return err
	}
	marker, err := json.Marshal(struct {
		pipeline.Place

		Whole bool   `json:"whole"`
		Batch string `json:"batch"`
	}{b.Through, b.Whole, b.ID})
	if err != nil {
		return err
	}
	return w.store.put(ctx, markerFile, append(marker, '\n'))
}

// checkMarker returns an error if the marker file has a later generation. Readers select rows by the marker, so a site that
// another site has replaced must not move the marker back to its own history. It also returns an error if the marker has
// disappeared since Has, because a new marker would hide the loss.
func (w *writer) checkMarker(ctx context.Context, generation int64) error {
	text, err := w.store.get(ctx, markerFile)
	if err == nil && text == nil && w.foundMarker {
		return errors.New("the destination was emptied during a batch, so xpd will send all rows again")
	}
	w.foundMarker = false
	var marker pipeline.Place
	if err == nil && json.Unmarshal(text, &marker) == nil && marker.Generation > generation {
		return fmt.Errorf("%s has generation %d, which is later than this cluster's generation %d: another site or cluster has written to this destination; "+
			"if that writer is gone, delete the file", markerFile, marker.Generation, generation)
	}
	return err
}

// Has reports whether the marker file exists and has the same generation (numbering of the export stream) as the offset at.
// It does not compare the position within the generation,
// because a deposed primary may have overwritten the marker with an older position.
func (w *writer) Has(ctx context.Context, at pipeline.Place) (bool, error) {
	text, err := w.store.get(ctx, markerFile)
	var marker pipeline.Place
	w.foundMarker = err == nil && json.Unmarshal(text, &marker) == nil && marker.Generation == at.Generation
	return w.foundMarker, err
}

func (w *writer) writeFile(ctx context.Context, t *pipeline.Table, day time.Time, name string, records []pipeline.Record) error {
	content, err := encode(t, records)
	if err != nil {
		return err
	}
	return w.store.put(ctx, t.Name+"/day="+day.UTC().Format(time.DateOnly)+"/"+name+".parquet", content)
}

func (w *writer) Close() error {
	w.store.close()
	return nil
}
