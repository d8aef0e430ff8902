package problem

import (
	"context"
	"errors"
	"net/http"
)

// Classified is an error that declares its problem kind. Domain packages cannot import this package, so their errors
// name the kind by its slug. An error can replace the kind's title with the method ProblemTitle() string.
type Classified interface {
	error
	Problem() (slug, detail, field string)
}

// Classify maps a Classified error, a context cancellation or a timeout to a problem. It returns nil for all other errors.
func Classify(err error) *Problem {
	if e, ok := errors.AsType[Classified](err); ok {
		slug, detail, field := e.Problem()
		for _, kind := range append(DomainKinds(), Invalid()) {
			if kind.Slug == slug {
				if titled, ok := e.(interface{ ProblemTitle() string }); ok {
					kind.Title = titled.ProblemTitle()
				}
				return &Problem{Kind: kind, Detail: detail, Field: field}
			}
		}
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return &Problem{Kind: Unavailable(), Detail: "it is safe to retry; a request that changes data may or may not have taken effect"}
	}
	return nil
}

// DomainKinds returns the kinds that a Classified error can name, in addition to Invalid.
func DomainKinds() []Kind {
	return []Kind{
		NotFound(), Exists(), StaleETag(), Unavailable(),
		{"bad-transition", "The current state does not allow this transition", http.StatusConflict},
		{"slots-taken", "Another experiment of the layer owns the slots", http.StatusConflict},
		{"not-joined", "The two IDs were not merged", http.StatusConflict},
		{"bias", "The change would bias the result", http.StatusConflict},
		{"second-person", "Approval by a second person is required", http.StatusConflict},
		{"overloaded", "Too many requests are waiting", http.StatusServiceUnavailable},
		{"computing", "The result is still being computed", http.StatusServiceUnavailable},
		{"leased", "The change is not applied yet, because SDK leases on the current version are still active", http.StatusServiceUnavailable},
	}
}

// NotFound means that the requested object does not exist.
func NotFound() Kind { return Kind{"not-found", "Not found", http.StatusNotFound} }

// Exists means that a different object already has the key.
func Exists() Kind { return Kind{"exists", "The key is already in use", http.StatusConflict} }

// StaleETag means that the object has changed since the client read it.
func StaleETag() Kind {
	return Kind{"stale-etag", "The object has changed since it was read", http.StatusPreconditionFailed}
}

// Unavailable means that the database did not respond in time.
func Unavailable() Kind {
	return Kind{"unavailable", "The database did not respond in time", http.StatusServiceUnavailable}
}

// WrapInvalid returns err as a problem of the kind Invalid, or nil if err is nil.
func WrapInvalid(err error) error {
	if err == nil {
		return nil
	}
	return &Problem{Kind: Invalid(), Detail: err.Error()}
}
