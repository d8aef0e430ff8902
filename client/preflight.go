package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Survey runs the preflight check for a major upgrade on one node and waits for the result. It calls step when the check
// reaches a new step. The client must have the URL of only that node.
func (u Upgrades) Survey(ctx context.Context, q pgcluster.SurveyRequest, step func(string)) (pgcluster.Survey, error) {
	for last := ""; ; {
		soon, cancel := context.WithTimeout(ctx, 8*time.Second) // a node responds within a second, even if the check is still running
		answer, err := fetch[pgcluster.SurveyAnswer](soon, u.c, call{method: http.MethodPost, path: "/v1/node-survey", in: q, slow: true})
		cancel()
		switch {
		case err != nil:
			return pgcluster.Survey{}, err
		case answer.Survey != nil:
			return *answer.Survey, nil
		case answer.Step != last:
			last = answer.Step
			step(last)
		}
	}
}
