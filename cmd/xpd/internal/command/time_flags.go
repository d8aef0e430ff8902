package command

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// ParseTimeFlag parses a date, a timestamp or a duration before now. It returns nil for empty text.
func ParseTimeFlag(flag, text string) (*time.Time, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // the flag is not set
	}
	if ago, err := time.ParseDuration(text); err == nil {
		return new(time.Now().Add(-ago.Abs())), nil
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return &day, nil
	}
	t, err := pgcluster.ParseMoment(text, time.Local)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	return &t, nil
}

// Lifetime is the value of --expires: a duration such as 90d or 12h, a timestamp, or never. Empty also means never.
type Lifetime string

// maxLifetime is the upper limit of --expires, which catches typing errors. A token that must last longer should have no expiry.
const maxLifetime = 10 * 366 * 24 * time.Hour

// Expiry returns the end of a lifetime that starts at now, or the zero time for never.
func (l Lifetime) Expiry(now time.Time) (time.Time, error) {
	if l == "" || l == "never" {
		return time.Time{}, nil
	}
	end, err := l.parseEnd(now)
	switch {
	case err != nil:
		return time.Time{}, fmt.Errorf("invalid --expires %q: expected days (90d), hours (12h) or a timestamp such as 2027-01-31T12:00:00Z", string(l))
	case end.Before(now.Add(time.Second)) || end.After(now.Add(maxLifetime)):
		return time.Time{}, fmt.Errorf("--expires: %s is not within the next ten years", end.Format(time.RFC3339))
	}
	return end, nil
}

func (l Lifetime) parseEnd(now time.Time) (time.Time, error) {
	if days, ok := strings.CutSuffix(string(l), "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		return now.AddDate(0, 0, int(n)).UTC().Truncate(time.Second), err // n fits in 16 bits.
	}
	if at, err := time.Parse(time.RFC3339, string(l)); err == nil {
		return at.UTC(), nil
	}
	d, err := time.ParseDuration(string(l))
	return now.Add(d).UTC().Truncate(time.Second), err
}
