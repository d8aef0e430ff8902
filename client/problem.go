package client

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// What the Type of a Problem can be. docs/api.md says what to do about each.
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

// Problem is an answer that says why a call was not carried out (RFC 9457).
type Problem struct { //nolint:errname // the word of RFC 9457
	Type   string `json:"type"` // such as ProblemStaleETag; docs/api.md lists them
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	Field  string `json:"field"` // the offending field of the request, if it is one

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

// newProblem reads a problem, or makes one of whatever a proxy in between said.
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
		p.retryAfter = min(maxWait, time.Duration(min(s, 3600))*time.Second)
	}
	return p
}
