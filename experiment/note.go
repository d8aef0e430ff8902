package experiment

import (
	"context"
	"strings"
)

// Note holds the audit data and the options of a request that changes a definition.
type Note struct {
	Author string
	Reason string

	DryRun     bool // return the result without storing anything
	AcceptBias bool // allow a change that would fail with a *BiasError

	// IfVersion, unless 0, makes the deletion of a flag or a segment, or the release of a flag's kill switch, fail with ErrConflict if
	// the object has another version. Other changes take the version as an argument.
	IfVersion int64

	Impact *Impact // if not nil, receives the effect of the change on feature flags
}

type noteKey struct{}

// WithNote returns a context that carries n.
func WithNote(ctx context.Context, n Note) context.Context {
	return context.WithValue(ctx, noteKey{}, n)
}

// NoteOf returns the Note in ctx, or the zero Note.
func NoteOf(ctx context.Context) Note {
	n, _ := ctx.Value(noteKey{}).(Note)
	return n
}

// CheckVersion returns ErrConflict if n expects another version of the changed object.
func (n Note) CheckVersion(current int64) error {
	if n.IfVersion != 0 && n.IfVersion != current {
		return ErrConflict
	}
	return nil
}

// AuthorName returns the author of a version for display, without the roles that are recorded after the name.
func AuthorName(author string) string {
	if i := strings.LastIndex(author, " ("); i > 0 && strings.HasSuffix(author, ")") {
		return author[:i]
	}
	return author
}
