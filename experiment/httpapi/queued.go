package httpapi

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// ParseEvent validates one event from a server as POST /v1/events does. It also returns a warning for each part of the event
// that was ignored.
func ParseEvent(ctx context.Context, text []byte, now time.Time) (experiment.Event, []string, error) {
	e, dropped, err := new(eventInput).parse(ctx, text, now, 0)
	return e, dropped.Warnings(), err
}

// ParseExposures validates a request from a server as POST /v1/exposures does, but ignores sent_at.
func ParseExposures(ctx context.Context, text []byte, now time.Time) (experiment.Unit, []experiment.ExposureRequest, error) {
	var req exposuresInput
	if err := problem.Unmarshal(text, &req); err != nil {
		return experiment.Unit{}, nil, err
	}
	unit, err := req.Unit.toUnit()
	if err != nil {
		return unit, nil, err
	}
	requests, err := req.toRequests(ctx, now, 0)
	return unit, requests, err
}
