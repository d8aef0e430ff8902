package main

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

// changeFlags are the flags of destructive commands that never prompt. A prompt would block existing scripts.
type changeFlags struct {
	DryRun bool `help:"Show what would happen, without changing anything."`
	Yes    bool `short:"y" help:"Accepted for consistency. This command never prompts."`
}

// stepFlags are the flags of commands that change an experiment's state.
type stepFlags struct {
	changeFlags

	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the experiment's version history."`

	serviceFlags
}

// withNote returns a context that makes the client send --reason and --dry-run.
// An experiment.Note is the context value that carries these two options.
func (c *stepFlags) withNote(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
}

// auditFlag adds --reason to a command that changes the cluster's tokens or console users.
type auditFlag struct {
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the cluster's audit log (pgctl audit)."`
}

// withReason returns a context that makes the client send --reason.
func (f auditFlag) withReason(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: f.Reason})
}
