package command

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

// VersionCondition is the option that limits a change to the version of an object that the user has seen.
type VersionCondition struct {
	IfVersion int64 `placeholder:"N" help:"Fail unless N is the current version, so that a later change by someone else is not undone."`
}

// ExpectVersion adds the condition to the note in ctx.
func (c VersionCondition) ExpectVersion(ctx context.Context) context.Context {
	note := experiment.NoteOf(ctx)
	note.IfVersion = c.IfVersion
	return experiment.WithNote(ctx, note)
}
