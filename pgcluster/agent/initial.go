package agent

import (
	"context"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// keepInitial saves, before new data are in place, with what they are served where people choose
// nothing. That stays for good: neither another xpd nor another host changes a node that runs.
func (c *configuration) keepInitial(ctx context.Context, data string) error {
	if c.initial == nil || c.state.get().Initial != nil || !pgconf.Began(data) {
		return nil
	}
	settings, err := c.initial(data, c.choices.Wanted())
	if err != nil { // nothing depends on it
		c.log.WarnContext(ctx, "PostgreSQL begins with its defaults, pgctl tune says what would be better", "error", err)
		return nil
	}
	if settings, err = c.choices.Taken(ctx, settings); err != nil {
		return err
	}
	_, err = c.state.save(func(s *saved) { s.Initial = &settings })
	return err
}
