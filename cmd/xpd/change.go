package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/xpd-platform/xpd/client"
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
func (c *stepFlags) withNote(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
}

// auditFlag adds --reason to a command that changes the cluster's tokens or console users.
type auditFlag struct {
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the cluster's audit log (pgctl audit)."`
}

// addReason adds --reason to the JSON body of a request.
func (f auditFlag) addReason(r *http.Request) error {
	if f.Reason == "" || r.Body == nil {
		return nil
	}
	defer r.Body.Close()
	var fields map[string]any
	if err := json.NewDecoder(r.Body).Decode(&fields); err != nil {
		return err
	}
	fields["reason"] = f.Reason
	body, err := json.Marshal(fields)
	r.Body, r.ContentLength, r.GetBody = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	return err
}

// callWithEdit is like callService, and applies edit to each request. It sends the API parameters for which package
// client has no argument.
func callWithEdit[T any](
	ctx context.Context, c serviceFlags, s streams, edit func(*http.Request) error, call func(context.Context, *client.Client) (T, error),
) (out T, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, _, err := openService(c.Flags, s)
	if err != nil {
		return out, err
	}
	cl, err := conn.Client(conn.Servers, &http.Client{Transport: editingTransport{conn.Transport(), edit}})
	if err == nil {
		out, err = call(ctx, cl)
	}
	return out, conn.Explain(err)
}

// editingTransport edits each request before sending it.
type editingTransport struct {
	base http.RoundTripper
	edit func(*http.Request) error
}

// RoundTrip sends an edited copy of r.
func (t editingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if err := t.edit(r); err != nil {
		return nil, err
	}
	return t.base.RoundTrip(r)
}
