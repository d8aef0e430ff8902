package pgconf

import (
	"context"
	"maps"
	"slices"
)

const didNotStart = "PostgreSQL did not start with it"

// StartFailed records that a server never became ready. A user-chosen setting may be the cause, so the next start falls
// back to the last known good settings (see FindRejected). If that start fails too, the settings were not the cause and
// the fallback ends.
func (c *Choices) StartFailed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastGood = !c.lastGood
}

// LastGood reports whether the next start uses the last known good settings.
func (c *Choices) LastGood() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastGood
}

// FindRejected runs before the start that follows a failed start. It uses trial starts to find the settings with which
// PostgreSQL cannot start on any data, and excludes only those. If there are none, the start uses the last known good
// settings.
func (c *Choices) FindRejected(ctx context.Context) error {
	if !c.LastGood() {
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
		c.opts.Log.ErrorContext(ctx, "PostgreSQL does not start with this, leaving it out", "setting", s.String(), "error", reason)
		if err := c.excludeSettings(reason, s); err != nil {
			return err
		}
	}
}

// excludeSettings excludes settings from the next start, whatever their source, including ALTER SYSTEM.
func (c *Choices) excludeSettings(reason string, out ...Assignment) error {
	c.mu.Lock()
	for _, s := range out {
		c.failedAtStart[s] = reason
	}
	c.mu.Unlock()
	_, err := c.autoConf.reset(func(s Assignment) bool { return slices.Contains(out, s) })
	return err
}

// resolveFallback ends the fallback to the last known good settings if the cause was found or no setting is new.
// Otherwise it removes the new ALTER SYSTEM settings, which would override the fallback.
func (c *Choices) resolveFallback(ctx context.Context, found bool) error {
	_, unproven := c.partitionSettings()
	if found || len(unproven) == 0 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lastGood = false
		return nil
	}
	c.opts.Log.ErrorContext(ctx, "PostgreSQL did not start, trying without its new settings", "settings", formatAssignments(unproven))
	bySystem := c.autoConf.read()
	return c.excludeSettings(didNotStart, slices.DeleteFunc(unproven, func(s Assignment) bool { return !slices.Contains(bySystem, s) })...)
}

// partitionSettings splits the effective user settings into last known good settings and new settings.
func (c *Choices) partitionSettings() (proven, unproven []Assignment) {
	served, all := c.lastGoodSettings(), c.applyAlterSystem(c.Wanted())
	for _, name := range slices.Sorted(maps.Keys(all)) {
		s := Assignment{name, all[name]}
		if value, ok := served[name]; ok && value == s.Value {
			proven = append(proven, s)
		} else {
			unproven = append(unproven, s)
		}
	}
	return proven, unproven
}

// bisectFailure returns the first setting in all that, together with its predecessors, prevents a start, and the
// reason. The reason is empty if PostgreSQL starts with all settings, or fails even without any.
func (c *Choices) bisectFailure(ctx context.Context, all []Assignment) (Assignment, string, error) {
	why, err := c.tryStart(ctx, all)
	if err != nil || why == "" {
		return Assignment{}, "", err
	}
	if other, err := c.tryStart(ctx, nil); err != nil || other != "" {
		return Assignment{}, "", err
	}
	good, bad := 0, len(all) // PostgreSQL starts with all[:good] and fails with all[:bad].
	for bad-good > 1 {
		n := (good + bad) / 2
		reason, err := c.tryStart(ctx, all[:n])
		switch {
		case err != nil:
			return Assignment{}, "", err
		case reason == "":
			good = n
		default:
			bad, why = n, reason
		}
	}
	return all[bad-1], why, nil
}

// tryStart does a trial start with xpd's own configuration plus all. It returns the reason for a failure, or "".
func (c *Choices) tryStart(ctx context.Context, all []Assignment) (string, error) {
	n, ad := c.opts.Node, &Adopted{}
	n.Members = c.Members()
	chosen := map[string]string{}
	for _, s := range all {
		if s.Name == hbaRule {
			ad.HBA = append(ad.HBA, s.Value)
		} else {
			chosen[s.Name] = s.Value
		}
	}
	n.Settings = c.Needs().raiseToMinimum(chosen)
	return c.trials.tryStart(ctx, n, ad)
}
