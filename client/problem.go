package client

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// The values of Problem.Type. docs/reference/http-api.md explains how to handle each type.
const (
	ProblemBadJSON            = "/problems/bad-json"
	ProblemUnknownField       = "/problems/unknown-field"
	ProblemUnknownParameter   = "/problems/unknown-parameter"
	ProblemBadIfMatch         = "/problems/bad-if-match"
	ProblemUnauthorized       = "/problems/unauthorized"
	ProblemForbidden          = "/problems/forbidden"
	ProblemNoRoute            = "/problems/no-route"
	ProblemNotFound           = "/problems/not-found"
	ProblemMethodNotAllowed   = "/problems/method-not-allowed"
	ProblemExists             = "/problems/exists"
	ProblemBadTransition      = "/problems/bad-transition"
	ProblemSlotsTaken         = "/problems/slots-taken"
	ProblemNotJoined          = "/problems/not-joined"
	ProblemBias               = "/problems/bias"
	ProblemStaleETag          = "/problems/stale-etag"
	ProblemTooLarge           = "/problems/too-large"
	ProblemMediaType          = "/problems/media-type"
	ProblemInvalid            = "/problems/invalid"
	ProblemIfMatchMissing     = "/problems/if-match-missing"
	ProblemTooManyFailures    = "/problems/too-many-failures"
	ProblemTooManyRequests    = "/problems/too-many-requests"
	ProblemInternal           = "/problems/internal"
	ProblemTooManyConnections = "/problems/too-many-connections"
	ProblemOverloaded         = "/problems/overloaded"
	ProblemUnavailable        = "/problems/unavailable"
	ProblemLeased             = "/problems/leased"
	ProblemRefused            = "/problems/refused"
	ProblemNoLeader           = "/problems/no-leader"
	ProblemUncertain          = "/problems/uncertain"
	ProblemRemoved            = "/problems/removed"
)

// Problem is an error response of the API, in the problem details format of RFC 9457.
type Problem struct { //nolint:errname // the term of RFC 9457
	Type   string `json:"type"` // such as ProblemStaleETag; docs/reference/http-api.md lists them
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Field  string `json:"field"` // the request field that caused the problem, if any

	retryAfter time.Duration
}

func (p *Problem) Error() string {
	text := strconv.Itoa(p.Status) + " " + p.Title
	if p.Field != "" {
		text += ": " + p.Field
	}
	if p.Detail != "" {
		text += ": " + p.Detail
	}
	return text
}

// newProblem decodes an error response. If the body is not a problem, as with a proxy's error page, the result is built
// from the status and the start of the body.
func newProblem(resp *http.Response, answer []byte) *Problem {
	p := &Problem{}
	if err := json.Unmarshal(answer, p); err != nil || p.Title == "" {
		p = &Problem{Title: http.StatusText(resp.StatusCode), Detail: string(answer[:min(len(answer), 200)])}
	}
	p.Status = resp.StatusCode
	if to := resp.Header.Get("Location"); p.Status/100 == 3 {
		p.Detail = "it points to " + strconv.Quote(to) + ", and a token is not sent on: name the node itself"
	}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 {
		p.retryAfter = min(maxBackoff, time.Duration(min(s, 3600))*time.Second)
	}
	return p
}
