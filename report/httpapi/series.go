package httpapi

import (
	"bytes"
	"encoding/json"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report/content"
)

func serveSeries(a analyzer, w http.ResponseWriter, r *http.Request) error {
	q, err := content.ParseSeriesQuery(r.URL.Query())
	if err != nil {
		return err
	}
	write, err := writerFor(r)
	if err != nil {
		return err
	}
	series, err := a.Series(r.Context(), q)
	if err != nil {
		return err
	}
	addAge(w, series.GeneratedAt, series.NewerDataAt)
	addWarnings(w, series.Problems)
	return write(w, series)
}

// addWarnings repeats a result's warnings as headers, because CSV and NDJSON have no place for them.
func addWarnings(w http.ResponseWriter, warnings []string) {
	for _, text := range warnings {
		w.Header().Add("Xpd-Warning", text)
	}
}

// addAge repeats a result's age as headers, for the same reason as addWarnings.
func addAge(w http.ResponseWriter, watermark, newerDataAt time.Time) {
	w.Header().Set("Xpd-Watermark", watermark.UTC().Format(time.RFC3339))
	if !newerDataAt.IsZero() {
		addWarnings(w, []string{content.DescribeNewerData(newerDataAt)})
	}
}

type seriesWriter func(http.ResponseWriter, content.Series) error

// writerFor returns the writer for the format parameter or, without that parameter, for the Accept header. An unknown
// format is an *experiment.InvalidError.
func writerFor(r *http.Request) (seriesWriter, error) {
	switch r.URL.Query().Get("format") {
	case "json":
		return writeJSON, nil
	case "csv":
		return writeCSV, nil
	case "ndjson":
		return writeNDJSON, nil
	case "":
		return negotiateFormat(strings.Join(r.Header.Values("Accept"), ",")), nil
	}
	return nil, &experiment.InvalidError{Field: "format", Reason: "must be json, csv or ndjson"}
}

// negotiateFormat returns the writer for the supported media type with the highest quality in an Accept header. The
// default is JSON.
func negotiateFormat(header string) seriesWriter {
	best, bestQuality := seriesWriter(writeJSON), 0.0
	for part := range strings.SplitSeq(header, ",") {
		media, parameters, err := mime.ParseMediaType(part)
		if err != nil {
			continue
		}
		quality, err := strconv.ParseFloat(parameters["q"], 64)
		if err != nil {
			quality = 1
		}
		write := map[string]seriesWriter{
			"application/json": writeJSON, "*/*": writeJSON, "text/csv": writeCSV, "application/x-ndjson": writeNDJSON,
		}[media]
		if write != nil && quality > bestQuality {
			best, bestQuality = write, quality
		}
	}
	return best
}

func writeJSON(w http.ResponseWriter, s content.Series) error {
	return problem.WriteJSON(w, http.StatusOK, s)
}

func writeCSV(w http.ResponseWriter, s content.Series) error {
	var b bytes.Buffer
	if err := s.WriteCSV(&b); err != nil {
		return err
	}
	writeFile(w, "text/csv; charset=utf-8; header=present", "series.csv", b.Bytes())
	return nil
}

func writeNDJSON(w http.ResponseWriter, s content.Series) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	for _, p := range s.Points {
		if err := enc.Encode(p); err != nil {
			return err
		}
	}
	writeFile(w, "application/x-ndjson", "series.ndjson", b.Bytes())
	return nil
}

// writeFile sends body as a download with the given media type and file name.
func writeFile(w http.ResponseWriter, media, name string, body []byte) {
	w.Header().Set("Content-Type", media)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // a write error means that the client has disconnected
}
