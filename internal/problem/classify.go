package problem

import (
	"context"
	"errors"
	"net/http"
)

// Classified is an error that declares its problem kind. Domain packages cannot import this package, so their errors
// name the kind by its slug.
type Classified interface {
	error
	Problem() (slug, detail, field string)
}

// Classify maps a Classified error or the end of a context to a problem. It returns nil for all other errors.
func Classify(err error) *Problem {
	if e, ok := errors.AsType[Classified](err); ok {
		slug, detail, field := e.Problem()
		for _, kind := range append(DomainKinds(), Invalid()) {
			if kind.Slug == slug {
				return &Problem{Kind: kind, Detail: detail, Field: field}
			}
		}
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return &Problem{Kind: Unavailable(), Detail: "it may or may not have been done; sending it again is safe"}
	}
	return nil
}

// DomainKinds returns the kinds that a Classified error can name, in addition to Invalid.
func DomainKinds() []Kind {
	return []Kind{
		NotFound(), Exists(), StaleETag(), Unavailable(),
		{"bad-transition", "The state does not allow this step", http.StatusConflict},
		{"slots-taken", "Another experiment of the layer owns the slots", http.StatusConflict},
		{"not-joined", "The two ids stay two people", http.StatusConflict},
		{"bias", "The change would bias the result", http.StatusConflict},
		{"second-person", "A second person must agree first", http.StatusConflict},
		{"overloaded", "Too many requests are waiting", http.StatusServiceUnavailable},
		{"leased", "Nothing is changed yet, as shops still decide by what would be replaced", http.StatusServiceUnavailable},
	}
}

// NotFound means that the requested object does not exist.
func NotFound() Kind { return Kind{"not-found", "It does not exist", http.StatusNotFound} }

// Exists means that a different object already has the key.
func Exists() Kind { return Kind{"exists", "The key is taken by something else", http.StatusConflict} }

// StaleETag means that the object has changed since the client read it.
func StaleETag() Kind {
	return Kind{"stale-etag", "It was changed since it was read", http.StatusPreconditionFailed}
}

// Unavailable means that the database did not respond in time.
func Unavailable() Kind {
	return Kind{"unavailable", "The database did not answer in time", http.StatusServiceUnavailable}
}

// WrapInvalid returns err as a problem of the kind Invalid, or nil if err is nil.
func WrapInvalid(err error) error {
	if err == nil {
		return nil
	}
	return &Problem{Kind: Invalid(), Detail: err.Error()}
}
