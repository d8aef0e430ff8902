package pgcluster

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var zoneName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// maxPriority is the largest absolute value of a priority.
const maxPriority = 1000

// WithTags returns m with the given tags set: witness, zone=NAME, priority=NUMBER, delay=DURATION, nofailover and
// nosync. The boolean tags also accept =true or =false, and an empty zone or delay clears the tag. Setting a delay also
// sets nofailover and nosync, and clearing the delay clears both.
func (m Member) WithTags(tags ...string) (Member, error) {
	for _, tag := range tags {
		name, value, hasValue := strings.Cut(tag, "=")
		var err error
		switch name {
		case "witness":
			err = setFlag(&m.Witness, tag, value, hasValue)
		case "nofailover":
			err = setFlag(&m.NoFailover, tag, value, hasValue)
		case "nosync":
			err = setFlag(&m.NoSync, tag, value, hasValue)
		case "zone":
			if !hasValue || (value != "" && !zoneName.MatchString(value)) {
				err = fmt.Errorf("tag %q: expected zone= with letters, digits, dots, dashes or underscores", tag)
			}
			m.Zone = value
		case "priority":
			m.Priority, err = strconv.Atoi(value)
			if err != nil || m.Priority < -maxPriority || m.Priority > maxPriority {
				err = fmt.Errorf("tag %q: expected priority= with a number from -%d to %d", tag, maxPriority, maxPriority)
			}
		case "delay":
			err = setDelay(&m, tag, value)
		default:
			err = fmt.Errorf("unknown tag %q: expected witness, zone=, priority=, delay=, nofailover or nosync", tag)
		}
		if err != nil {
			return Member{}, err
		}
	}
	if m.Delay > 0 && (m.Witness || !m.NoSync || !m.NoFailover) {
		return Member{}, errors.New("a node with a replay delay cannot be a witness, and must keep the tags nosync and nofailover: set delay=0 to remove the delay")
	}
	return m, nil
}

// maxDelay is the longest replay delay. PostgreSQL's own limit is 24 days.
const maxDelay = 7 * 24 * time.Hour

// setDelay sets the replay delay of m. It sets NoSync and NoFailover with a delay, and clears both when it removes a delay.
// tag is the full text of the tag, and value is the part after "=".
func setDelay(m *Member, tag, value string) error {
	delay, err := time.ParseDuration(cmp.Or(value, "0"))
	if err != nil || !strings.Contains(tag, "=") || delay > maxDelay || (delay != 0 && delay < time.Second) {
		return fmt.Errorf("tag %q: expected delay= with a duration from 1s to 168h, such as 1h, or 0", tag)
	}
	if delay > 0 || m.Delay > 0 {
		m.Delay, m.NoSync, m.NoFailover = delay, delay > 0, delay > 0
	}
	return nil
}

// setFlag sets a boolean tag. hasValue is false for a tag without "=", which means true. tag is the full text, for errors.
func setFlag(to *bool, tag, value string, hasValue bool) error {
	if !hasValue {
		*to = true
		return nil
	}
	on, err := strconv.ParseBool(value)
	if err != nil {
		return fmt.Errorf("tag %q: expected true or false", tag)
	}
	*to = on
	return nil
}

// formatTags formats the tags of m in the syntax of WithTags, each preceded by a slash.
func (m Member) formatTags() string {
	var b strings.Builder
	if m.Witness {
		b.WriteString("/witness")
	}
	if m.Zone != "" {
		b.WriteString("/zone=" + m.Zone)
	}
	if m.Priority != 0 {
		b.WriteString("/priority=" + strconv.Itoa(m.Priority))
	}
	if m.Delay > 0 {
		b.WriteString("/delay=" + m.Delay.String())
	}
	if m.NoFailover {
		b.WriteString("/nofailover")
	}
	if m.NoSync {
		b.WriteString("/nosync")
	}
	return b.String()
}
