package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Survey runs the preflight check for a major upgrade on one node and waits for the result. It calls onStep when the
// check reaches a new step. The client must have the URL of only that node.
func (u Upgrades) Survey(ctx context.Context, q pgcluster.SurveyRequest, onStep func(string)) (pgcluster.Survey, error) {
	for lastStep := ""; ; {
		pollCtx, cancel := context.WithTimeout(ctx, 8*time.Second) // a node responds within a second, even if the check is still running
		resp, err := fetch[pgcluster.SurveyAnswer](pollCtx, u.c, call{method: http.MethodPost, path: "/v1/node-survey", in: q, slow: true})
		cancel()
		switch {
		case err != nil:
			return pgcluster.Survey{}, err
		case resp.Survey != nil:
			return *resp.Survey, nil
		case resp.Step != lastStep:
			lastStep = resp.Step
			onStep(lastStep)
		}
	}
}
