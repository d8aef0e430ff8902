package daemon

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/autopause"
)

const (
	watchEvery = 5 * time.Second // an experiment may get more units than it wants for as long
	keepEvery  = 5 * time.Second // and a report from kept sums is as old
)

// chores are what one node does for all: the one that has the primary.
type chores struct{ *daemon }

func (c chores) here() bool {
	t := c.pools.Target()
	return t.Open && t.Node == c.Node && c.ready() == nil
}

// watch pauses experiments that should not go on.
func (c chores) watch(ctx context.Context) error {
	return autopause.Run(ctx, autopause.Options{
		Experiments: c.service.Store, Versions: pgstore.NewPast(c.service.Store).Versions, Report: c.service.Reporter.Report,
		Every: watchEvery, Logger: c.Logger, Here: c.here,
	})
}

// keepSums keeps up the sums of large reports.
func (c chores) keepSums(ctx context.Context) error {
	return report.Keeper{
		DB: c.database, Experiments: c.service.Store, Past: pgstore.NewPast(c.service.Store), Here: c.here, Every: keepEvery, Logger: c.Logger,
	}.Run(ctx)
}
