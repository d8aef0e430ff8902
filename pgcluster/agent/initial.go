package agent

import (
	"context"
	"maps"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// saveInitialSettings computes and saves the host-specific default settings, before a new data directory is moved into
// place. Without Options.Retune, the defaults are never recomputed, so a new xpd release or a different host does not
// change the settings of an existing node.
func (c *configuration) saveInitialSettings(ctx context.Context, data string) error {
	if c.initial == nil || c.state.get().Initial != nil || !pgconf.InitializedByXPD(data) { // data from adoption or from an older release gets no defaults
		return nil
	}
	return c.computeInitialSettings(ctx, data)
}

// retuneInitialSettings implements Options.Retune. After a failure, the node starts with the saved defaults.
func (c *configuration) retuneInitialSettings(ctx context.Context, data string) {
	if !c.retune || c.state.get().Initial == nil {
		return
	}
	if err := c.computeInitialSettings(ctx, data); err != nil {
		c.log.WarnContext(ctx, "cannot fit PostgreSQL's default settings to this host, keeping the earlier defaults", "error", err)
	}
}

// computeInitialSettings saves the defaults that suit the host now. It writes nothing if they are unchanged.
func (c *configuration) computeInitialSettings(ctx context.Context, data string) error {
	settings, err := c.initial(data, c.userSettings.Wanted())
	if err != nil { // the tuned defaults are optional
		c.log.WarnContext(ctx, "cannot compute default settings for this host; run pgctl tune for recommendations", "error", err)
		return nil
	}
	saved := c.state.get().Initial
	if saved != nil && maps.Equal(*saved, settings) {
		return nil
	}
	if settings, err = c.userSettings.FilterAccepted(ctx, settings); err != nil { // keeps only the settings that this PostgreSQL build accepts
		return err
	}
	if saved != nil {
		c.log.InfoContext(ctx, "fitting PostgreSQL's default settings to the host's current size", "settings", settings)
	}
	_, err = c.state.save(func(s *savedState) { s.Initial = &settings })
	return err
}
