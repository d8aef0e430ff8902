package httpapi_test

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// These stub methods return values with every field set, for TestOpenAPI.

func (stubReporter) Notes(context.Context, string) (content.Notes, error) {
	return content.Notes{Notes: []content.Note{{ID: "a", Text: "t", FirstDay: "2026-02-01", LastDay: "2026-02-02", Author: "eva", At: time.Unix(1, 0)}}}, nil
}

func (stubReporter) PutNote(_ context.Context, _ string, n content.Note) (content.Note, error) {
	return n, nil
}

func (stubReporter) DeleteNote(context.Context, string, string) error { return nil }

func (stubReporter) Preview(context.Context, string, content.Settings) (content.Preview, error) {
	return content.Preview{Progress: &content.Progress{Stage: "starting", Share: 0.5}, Seconds: 0.5, Properties: []string{"device"}}, nil
}

func (stubReporter) Gist(context.Context, string) (content.Gist, error) {
	some := []string{"a"}
	return content.Gist{
		GeneratedAt: time.Unix(2, 0), NewerDataAt: time.Unix(4, 0), Metric: "m", Change: "+1 %", Days: 1, Look: 1, Troubles: some, Overlaps: some, Disturbed: some,
	}, nil
}

func (r stubReporter) Gists(ctx context.Context) (content.Gists, error) {
	g, err := r.Gist(ctx, "")
	return content.Gists{Gists: []content.Gist{g}}, err
}
