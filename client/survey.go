package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Survey asks a node what an upgrade of PostgreSQL would meet there, and waits for that. It
// needs the role dba, and a client of that node alone.
func Survey(ctx context.Context, c *Client, q pgcluster.SurveyRequest, step func(string)) (pgcluster.Survey, error) {
	for last := ""; ; {
		soon, cancel := context.WithTimeout(ctx, 8*time.Second) // a node answers within a second, done or not
		answer, err := fetch[pgcluster.SurveyAnswer](soon, c, call{method: http.MethodPost, path: "/v1/node-survey", in: q, slow: true})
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
