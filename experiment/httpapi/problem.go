package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// problemKind is a problem type that this package defines in addition to those of package problem.
// docs/reference/http-api.md lists them all.
type problemKind uint8

const (
	kindBadIfMatch problemKind = iota + 1
	kindNoRoute
	kindMethod
	kindIfMatchMissing
	kindMergeConflict
	kindEnd // marks the end of the list, for tests
)

func (k problemKind) describe() problem.Kind {
	var d problem.Kind
	switch k {
	case kindBadIfMatch:
		d.Slug, d.Title, d.Status = "bad-if-match", "The If-Match header is invalid", http.StatusBadRequest
	case kindNoRoute:
		d.Slug, d.Title, d.Status = "no-route", "No route matches this path", http.StatusNotFound
	case kindMethod:
		d.Slug, d.Title, d.Status = "method-not-allowed", "The method is not allowed for this path", http.StatusMethodNotAllowed
	case kindIfMatchMissing:
		d.Slug, d.Title, d.Status = "if-match-missing", "The change needs an If-Match header", http.StatusPreconditionRequired
	case kindMergeConflict:
		d.Slug, d.Title, d.Status = "merge-conflict", "The definitions conflict with changes in the cluster", http.StatusConflict
	case kindEnd:
		return problem.Internal()
	}
	return d
}

func (k problemKind) problem(detail string) *problem.Problem {
	return &problem.Problem{Kind: k.describe(), Detail: detail}
}

// invalid returns an *experiment.InvalidError for a field.
func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// renameUnitField replaces the prefix "unit" in the field of an *experiment.InvalidError with field, the unit's
// location in the request.
func renameUnitField(field string, err error) error {
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return invalid(field+strings.TrimPrefix(e.Field, "unit"), "%s", e.Reason)
	}
	return err
}

// prefixField puts prefix, the location of an object in the request, before the field of an *experiment.InvalidError.
func prefixField(prefix string, err error) error {
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return invalid(prefix+e.Field, "%s", e.Reason)
	}
	return err
}
