package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report/content"
)

// seriesReporter is a Reporter that knows figures over time.
type seriesReporter interface {
	Series(ctx context.Context, q content.SeriesQuery) (content.Series, error)
}

func seriesRoute(r chi.Router, h seriesReporter, guard *access.Guard, logger *slog.Logger) {
	r.With(guard.Experiments).Get("/v1/series", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		q, err := content.ParseSeriesQuery(req.URL.Query())
		if err != nil {
			return err
		}
		write, err := writerFor(req)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		found, err := h.Series(ctx, q)
		if err != nil {
			return err
		}
		return write(w, found)
	}))
}

type seriesWriter func(http.ResponseWriter, content.Series) error

// writerFor takes the format that the query names or, without one, the best that the caller
// accepts. It returns an *experiment.InvalidError.
func writerFor(r *http.Request) (seriesWriter, error) {
	switch r.URL.Query().Get("format") {
	case "json":
		return writeJSON, nil
	case "csv":
		return writeCSV, nil
	case "ndjson":
		return writeLines, nil
	case "":
		return accepted(strings.Join(r.Header.Values("Accept"), ",")), nil
	}
	return nil, &experiment.InvalidError{Field: "format", Reason: "must be json, csv or ndjson"}
}

// accepted returns JSON where nothing else is liked better.
func accepted(header string) seriesWriter {
	best, most := seriesWriter(writeJSON), 0.0
	for part := range strings.SplitSeq(header, ",") {
		media, parameters, err := mime.ParseMediaType(part)
		if err != nil {
			continue
		}
		liked, err := strconv.ParseFloat(parameters["q"], 64)
		if err != nil {
			liked = 1
		}
		write := map[string]seriesWriter{
			"application/json": writeJSON, "*/*": writeJSON, "text/csv": writeCSV, "application/x-ndjson": writeLines,
		}[media]
		if write != nil && liked > most {
			best, most = write, liked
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

func writeLines(w http.ResponseWriter, s content.Series) error {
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

func writeFile(w http.ResponseWriter, media, name string, body []byte) {
	w.Header().Set("Content-Type", media)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // the client has gone: nobody is left to tell
}
