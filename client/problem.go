package client

import (
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// The values of Problem.Type. docs/reference/http-api.md explains how to handle each type.
const (
	ProblemBadJSON            = "/problems/bad-json"             // the body is not valid JSON
	ProblemUnknownField       = "/problems/unknown-field"        // the body has an unknown field
	ProblemUnknownParameter   = "/problems/unknown-parameter"    // the query has an unknown parameter
	ProblemBadIfMatch         = "/problems/bad-if-match"         // the If-Match header is malformed
	ProblemUnauthorized       = "/problems/unauthorized"         // the token is missing or invalid
	ProblemForbidden          = "/problems/forbidden"            // the token does not permit the request
	ProblemNoRoute            = "/problems/no-route"             // the API has no such path
	ProblemNotFound           = "/problems/not-found"            // the object does not exist
	ProblemMethodNotAllowed   = "/problems/method-not-allowed"   // the path does not support the HTTP method
	ProblemExists             = "/problems/exists"               // another object already has the key
	ProblemBadTransition      = "/problems/bad-transition"       // the experiment's state does not allow the change
	ProblemSlotsTaken         = "/problems/slots-taken"          // the traffic slots are not free in the layer
	ProblemNotJoined          = "/problems/not-joined"           // the IDs were not merged; see Client.Alias
	ProblemBias               = "/problems/bias"                 // the change would bias the results, and the bias was not accepted
	ProblemMergeConflict      = "/problems/merge-conflict"       // a set of definitions conflicts with changes in the cluster
	ProblemStaleETag          = "/problems/stale-etag"           // the object has changed since the given version
	ProblemTooLarge           = "/problems/too-large"            // the body exceeds the size limit
	ProblemMediaType          = "/problems/media-type"           // the body's content type or encoding is not supported
	ProblemInvalid            = "/problems/invalid"              // a field has an invalid value
	ProblemIfMatchMissing     = "/problems/if-match-missing"     // the change requires the object's current version
	ProblemTooManyFailures    = "/problems/too-many-failures"    // this address has sent too many invalid tokens
	ProblemTooManyRequests    = "/problems/too-many-requests"    // a rate limit was exceeded
	ProblemInternal           = "/problems/internal"             // an unexpected error occurred; see the node's log
	ProblemTooManyConnections = "/problems/too-many-connections" // the node has reached its connection limit
	ProblemOverloaded         = "/problems/overloaded"           // the node is overloaded
	ProblemUnavailable        = "/problems/unavailable"          // the node cannot serve the request now
	ProblemComputing          = "/problems/computing"            // the result is still being computed; see WithComputing
	ProblemLeased             = "/problems/leased"               // the change is waiting for SDK leases; see WithWaiting
	ProblemRefused            = "/problems/refused"              // the cluster's state does not allow the operation
	ProblemNoLeader           = "/problems/no-leader"            // no Raft leader is available
	ProblemUncertain          = "/problems/uncertain"            // the cluster operation may or may not have taken effect
	ProblemRemoved            = "/problems/removed"              // the node was removed from the cluster
)

// Problem is an error response of the API, in the problem details format of RFC 9457.
type Problem struct { //nolint:errname // the term of RFC 9457
	Type   string `json:"type"`   // such as ProblemStaleETag; docs/reference/http-api.md lists them
	Title  string `json:"title"`  // a summary of the type
	Status int    `json:"status"` // the HTTP status code
	Detail string `json:"detail"` // an explanation of this occurrence
	Field  string `json:"field"`  // the request field that caused the problem, if any

	retryAfter time.Duration // the response's Retry-After header, capped at maxBackoff; zero if absent
}

// Error returns the status code, the title, the field and the detail.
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
func newProblem(resp *http.Response, respBody []byte) *Problem {
	p := &Problem{}
	if err := json.Unmarshal(respBody, p); err != nil || p.Title == "" {
		p = &Problem{Title: http.StatusText(resp.StatusCode), Detail: string(respBody[:min(len(respBody), 200)])}
	}
	p.Status = resp.StatusCode
	if to := resp.Header.Get("Location"); p.Status/100 == 3 {
		p.Detail = "the server redirects to " + strconv.Quote(to) + ", but a client with a token does not follow redirects: use the node's own URL"
	}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 {
		p.retryAfter = min(maxBackoff, time.Duration(min(s, 3600))*time.Second)
	}
	return p
}
