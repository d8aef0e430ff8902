package web

import (
	"errors"
	"net/http"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
)

// MissingRoleError returns a 403 error, for pages that make no API call that would check the role.
func MissingRoleError(roles string) error {
	return &client.Problem{Status: http.StatusForbidden, Detail: "this page requires the role " + roles}
}

// NotFoundError returns a 404 error like the API's error for an unknown key.
func NotFoundError(kind, key string) error {
	return &client.Problem{Status: http.StatusNotFound, Detail: "the " + kind + " " + key + " does not exist"}
}

// IsNotFound reports whether err is a 404 response of the API.
func IsNotFound(err error) bool {
	p, ok := AsProblem(err)
	return ok && p.Status == http.StatusNotFound
}

// InboxURL is the page that lists everything that waits for approval.
const InboxURL = Root + "approvals"

// ChangeRequestedURL is the page that follows a change that was stored as a change request.
const ChangeRequestedURL = InboxURL + "?done=proposed"

// IsChangeRequest reports whether err says that the change is stored as a change request, and waits for approval.
func IsChangeRequest(err error) bool {
	p, ok := AsProblem(err)
	return ok && p.Field == "change_request"
}

// LeasedText returns the message for a change that timed out while waiting for SDK leases.
func LeasedText(p *client.Problem) string {
	return "Nothing has been changed yet. " + display.Sentence(p.Detail) +
		" Submit the form again after that. The SDK leases page has details. The kill switch never waits for leases."
}

// ErrNoLink means that the secret in a share link is unknown, revoked or expired.
var ErrNoLink = errors.New("the link has expired, was revoked, or was copied incompletely: ask the sender for a new link")

// ProblemText returns the message to show when the API refuses a change.
func ProblemText(p *client.Problem) string {
	if p.Type == client.ProblemStaleETag {
		return "Another user has changed the experiment in the meantime. Review the experiment and try again."
	}
	if p.Type == client.ProblemLeased {
		return LeasedText(p)
	}
	return display.Sentence(p.Detail)
}

// AsProblem returns err as an error response of the API, if it is one.
func AsProblem(err error) (*client.Problem, bool) { return errors.AsType[*client.Problem](err) }
