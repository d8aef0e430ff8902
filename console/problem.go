package console

import (
	"errors"
	"net/http"

	"github.com/xpd-platform/xpd/client"
)

// missingRoleError returns a 403 error, for pages that make no API call that would check the role.
func missingRoleError(roles string) error {
	return &client.Problem{Status: http.StatusForbidden, Detail: "this page requires the role " + roles}
}

// notFoundError returns a 404 error like the API's error for an unknown key.
func notFoundError(kind, key string) error {
	return &client.Problem{Status: http.StatusNotFound, Detail: "the " + kind + " " + key + " does not exist"}
}

func isNotFound(err error) bool {
	p, ok := asProblem(err)
	return ok && p.Status == http.StatusNotFound
}

// changeRequestedURL is the page that follows a change that was stored as a change request.
const changeRequestedURL = Root + "change-requests?done=proposed"

// isChangeRequest reports whether err says that the change is stored as a change request, and waits for approval.
func isChangeRequest(err error) bool {
	p, ok := asProblem(err)
	return ok && p.Field == "change_request"
}

// leasedText returns the message for a change that timed out while waiting for SDK leases.
func leasedText(p *client.Problem) string {
	return "Nothing has been changed yet. " + sentence(p.Detail) +
		" Submit the form again after that. The SDK leases page has details. The kill switch never waits for leases."
}

// errNoLink means that the secret in a share link is unknown, revoked or expired.
var errNoLink = errors.New("the link has expired, was revoked, or was copied incompletely: ask the sender for a new link")

// problemText returns the message to show when the API refuses a change.
func problemText(p *client.Problem) string {
	if p.Type == client.ProblemStaleETag {
		return "Another user has changed the experiment in the meantime. Review the experiment and try again."
	}
	if p.Type == client.ProblemLeased {
		return leasedText(p)
	}
	return sentence(p.Detail)
}

// asProblem returns err as an error response of the API, if it is one.
func asProblem(err error) (*client.Problem, bool) { return errors.AsType[*client.Problem](err) }
