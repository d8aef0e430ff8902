package api_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/sourcehealth"
	"github.com/xpd-platform/xpd/report/content"
)

func TestReport_warnsOfSourceProblems(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/mine"
	var current atomic.Pointer[[]sourcehealth.Problem]
	current.Store(new([]sourcehealth.Problem))
	o := newTeamNode(t, apitest.StoreResults, func(o *api.Options) {
		o.SourceProblems = func(context.Context) []sourcehealth.Problem { return *current.Load() }
	})
	o.createDraft("olga", "mine", "Team A", "", "")
	o.want(200, "olga", "POST"+e+"/start", "")
	now := time.Now()
	o.want(200, "ingo", "POST /v1/import/assignments", `{"experiment":"mine","unit_type":"user","exposed":true,"rows":[`+
		`{"unit":"ann","treatment":"old","assigned_at":"`+now.Add(-48*time.Hour).Format(time.RFC3339)+`"}]}`, `"inserted":1`)
	o.want(200, "olga", "POST"+e+"/stop", "")
	o.want(200, "vic", "GET"+e+"/report/gist", "") // stores the result and the summary

	yesterday, lastWeek := now.Add(-24*time.Hour), now.Add(-7*24*time.Hour)
	for _, c := range []struct {
		name     string
		problem  sourcehealth.Problem
		isWarned bool
	}{
		{"orders after an imported exposure", sourcehealth.Problem{Rows: 100, Since: yesterday, Until: yesterday, Subjects: []string{"purchase"}}, true},
		{"another event type", sourcehealth.Problem{Since: yesterday, Subjects: []string{"scroll"}}, false},
		{"a failing feed", sourcehealth.Problem{Kind: sourcehealth.FeedStalled, Since: lastWeek}, true},
		{"before the first exposure", sourcehealth.Problem{Since: lastWeek, Until: lastWeek}, false},
		{"assignments", sourcehealth.Problem{Kind: sourcehealth.FeedRejected, Since: yesterday, IsExposure: true, Subjects: []string{"mine"}}, true},
		{"another experiment", sourcehealth.Problem{Since: yesterday, IsExposure: true, Subjects: []string{"other"}}, false},
		{"after the stop", sourcehealth.Problem{Since: time.Now().Add(time.Minute)}, false},
	} {
		current.Store(&[]sourcehealth.Problem{c.problem})
		for _, path := range []string{e + "/report", e + "/report/gist", e + "/report/history", " /v1/gists", " /v1/series?experiment=mine"} {
			if body := o.want(200, "vic", "GET"+path, ""); strings.Contains(body, "ata may be missing") != c.isWarned {
				t.Errorf("%s: want a warning: %t, but%s returns %.300s", c.name, c.isWarned, path, body)
			}
		}
		// The console generates the warnings again, with display names.
		if r := decodeJSON[content.Report](t, o.want(200, "vic", "GET"+e+"/report", "")); !slices.Equal(content.Warn(r), r.Warnings) {
			t.Errorf("%s: the warnings %q become %q", c.name, r.Warnings, content.Warn(r))
		}
	}
}
