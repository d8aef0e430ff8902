package main

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/report/content"
)

// holdoutCmd prints the combined effect of all experiments, measured against a domain's holdout.
type holdoutCmd struct {
	Domain string `arg:"" default:"everyone" help:"Key of the domain whose holdout is compared with its other units."`

	From       string `placeholder:"DATE" help:"First day, such as 2026-01-31 (default: since the domain was last changed)."`
	To         string `placeholder:"DATE" help:"The day after the last one (default: until now)."`
	TZ         string `name:"tz" default:"UTC" placeholder:"ZONE" help:"Time zone of the days, such as Europe/Berlin."`
	Experiment string `placeholder:"KEY" help:"Compare by the metrics of this experiment, which may be a draft (default: conversion and sales)."`
	UnitType   string `placeholder:"TYPE" help:"Which units to compare (default: those of --experiment, or else user)."`

	Timeout time.Duration `default:"1m" help:"Give up after this long."`
	JSON    bool          `help:"Print JSON for scripts."`

	clientflags.Flags `envprefix:"XPD_"`
}

// Run prints the report.
func (c *holdoutCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, service, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	found, err := service.Reports().Holdout(ctx, content.HoldoutQuery{
		Domain: c.Domain, From: c.From, To: c.To, TimeZone: c.TZ, Experiment: c.Experiment, UnitType: c.UnitType,
	})
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.out, c.JSON, found, found.WriteText)
}
