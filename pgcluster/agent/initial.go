package agent

import (
	"context"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// saveInitialSettings computes and saves the host-specific default settings, before a new data directory is moved into
// place. The defaults are never recomputed, so a new xpd release or a different host does not change the settings of an
// existing node.
func (c *configuration) saveInitialSettings(ctx context.Context, data string) error {
	if c.initial == nil || c.state.get().Initial != nil || !pgconf.InitializedByXPD(data) { // data from adoption or from an older release gets no defaults
		return nil
	}
	settings, err := c.initial(data, c.userSettings.Wanted())
	if err != nil { // the tuned defaults are optional
		c.log.WarnContext(ctx, "cannot compute initial settings for this host, using PostgreSQL's defaults; run pgctl tune for recommendations", "error", err)
		return nil
	}
	if settings, err = c.userSettings.FilterAccepted(ctx, settings); err != nil { // keeps only the settings that this PostgreSQL build accepts
		return err
	}
	_, err = c.state.save(func(s *savedState) { s.Initial = &settings })
	return err
}
