package reportcmd

import (
	"context"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/report/content"
)

// Holdout prints the combined effect of all experiments, measured against a domain's holdout.
type Holdout struct {
	Domain string `arg:"" default:"everyone" help:"Key of the domain whose holdout is compared with the domain's other units."`

	From       string `placeholder:"DATE" help:"First day, such as 2026-01-31 (default: the domain's last change)."`
	To         string `placeholder:"DATE" help:"End date, exclusive (default: now)."`
	TZ         string `name:"time-zone" default:"UTC" placeholder:"ZONE" aliases:"tz" help:"Time zone for day boundaries, such as Europe/Berlin."`
	Experiment string `placeholder:"KEY" help:"Use the metrics of this experiment, which can be a draft (default: conversion and sales)."`
	UnitType   string `placeholder:"TYPE" aliases:"type" help:"Unit type to compare (default: the unit type of --experiment, or user)."`
	Recompute  bool   `help:"Compute the report from the current data, even if a stored result exists."`

	Wait ResultWait `embed:""`
	JSON bool       `help:"Print the result as JSON."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the report.
func (c *Holdout) Run(ctx context.Context, s command.Streams) error {
	conn, service, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	report, err := AwaitResult(ctx, c.Wait, s.Err, func(ctx context.Context) (content.Report, error) {
		return service.Reports().Holdout(ctx, content.HoldoutQuery{
			Domain: c.Domain, From: c.From, To: c.To, TimeZone: c.TZ, Experiment: c.Experiment, UnitType: c.UnitType, Afresh: c.Recompute,
		})
	})
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.Out, c.JSON, report, report.WriteText)
}
