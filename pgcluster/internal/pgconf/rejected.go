package pgconf

import (
	"context"
	"maps"
	"slices"
)

// didNotStart is the reason reported for a new setting after a failed start that no trial start could trace to one setting.
const didNotStart = "PostgreSQL did not start with this setting"

// StartFailed records that a server never became ready. A user-chosen setting may be the cause, so the next start falls
// back to the last known good settings (see FindRejected). If that start fails too, the settings were not the cause and
// the fallback ends.
func (c *UserSettings) StartFailed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.useLastGood = !c.useLastGood
}

// UsesLastGood reports whether the next start uses the last known good settings.
func (c *UserSettings) UsesLastGood() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.useLastGood
}

// FindRejected runs before the start that follows a failed start. It uses trial starts to find the settings with which
// PostgreSQL cannot start on any data, and excludes only those. If there are none, the start uses the last known good
// settings.
func (c *UserSettings) FindRejected(ctx context.Context) error {
	if !c.UsesLastGood() {
		return nil
	}
	for found := false; ; found = true {
		proven, unproven := c.partitionSettings()
		s, reason, err := c.bisectFailure(ctx, append(proven, unproven...))
		if err != nil {
			return err
		}
		if reason == "" {
			return c.resolveFallback(ctx, found)
		}
		c.opts.Log.ErrorContext(ctx, "ignoring a setting that prevents PostgreSQL from starting", "setting", s.String(), "error", reason)
		if err := c.excludeSettings(reason, s); err != nil {
			return err
		}
	}
}

// excludeSettings excludes settings from the next start, whatever their source, including ALTER SYSTEM.
func (c *UserSettings) excludeSettings(reason string, out ...Assignment) error {
	c.mu.Lock()
	for _, s := range out {
		c.failedAtStart[s] = reason
	}
	c.mu.Unlock()
	_, err := c.autoConf.reset(func(s Assignment) bool { return slices.Contains(out, s) })
	return err
}

// resolveFallback ends the fallback to the last known good settings if the cause was found or no setting is new.
// Otherwise it removes the new ALTER SYSTEM settings, which would override the fallback. found is true if a trial start
// has identified a setting as the cause.
func (c *UserSettings) resolveFallback(ctx context.Context, found bool) error {
	_, unproven := c.partitionSettings()
	if found || len(unproven) == 0 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.useLastGood = false
		return nil
	}
	c.opts.Log.ErrorContext(ctx, "PostgreSQL did not start; retrying without the new settings", "settings", formatAssignments(unproven))
	alterSystem := c.autoConf.read()
	return c.excludeSettings(didNotStart, slices.DeleteFunc(unproven, func(s Assignment) bool { return !slices.Contains(alterSystem, s) })...)
}

// partitionSettings splits the effective user settings into last known good settings (proven) and new settings (unproven).
func (c *UserSettings) partitionSettings() (proven, unproven []Assignment) {
	lastGood, settings := c.lastGoodSettings(), c.applyAlterSystem(c.Wanted())
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		s := Assignment{name, settings[name]}
		if value, ok := lastGood[name]; ok && value == s.Value {
			proven = append(proven, s)
		} else {
			unproven = append(unproven, s)
		}
	}
	return proven, unproven
}

// bisectFailure returns the first of the settings that, together with its predecessors, prevents a start, and the
// reason. The reason is empty if PostgreSQL starts with all settings, or fails even without any.
func (c *UserSettings) bisectFailure(ctx context.Context, settings []Assignment) (Assignment, string, error) {
	failure, err := c.tryStart(ctx, settings)
	if err != nil || failure == "" {
		return Assignment{}, "", err
	}
	if other, err := c.tryStart(ctx, nil); err != nil || other != "" {
		return Assignment{}, "", err
	}
	good, bad := 0, len(settings) // PostgreSQL starts with settings[:good] and fails with settings[:bad].
	for bad-good > 1 {
		n := (good + bad) / 2
		reason, err := c.tryStart(ctx, settings[:n])
		switch {
		case err != nil:
			return Assignment{}, "", err
		case reason == "":
			good = n
		default:
			bad, failure = n, reason
		}
	}
	return settings[bad-1], failure, nil
}

// tryStart does a trial start with xpd's own configuration plus the given settings. It returns the reason for a failure, or "".
func (c *UserSettings) tryStart(ctx context.Context, settings []Assignment) (string, error) {
	n, ad := c.opts.Node, &Adopted{}
	n.Members = c.Members()
	chosen := map[string]string{}
	for _, s := range settings {
		switch s.Name {
		case hbaRule:
			ad.HBA = append(ad.HBA, s.Value)
		case managedRule:
			ad.HBA = append(ad.HBA, c.revealRule(s.Value))
		default:
			chosen[s.Name] = s.Value
		}
	}
	n.Settings = c.Minimums().raiseToMinimum(chosen)
	return c.trials.tryStart(ctx, n, ad)
}
