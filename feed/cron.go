package feed

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// expandCronMacro replaces a leading macro such as @daily with its five fields.
func expandCronMacro(fields []string) []string {
	if len(fields) == 0 {
		return fields
	}
	expansion, ok := map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}[strings.ToLower(fields[0])]
	if !ok {
		return fields
	}
	return append(strings.Fields(expansion), fields[1:]...)
}

// rangeToSunday matches a range of weekdays that ends with Sunday. Group 1 or 2 is the first day, and group 3 is the step.
var rangeToSunday = regexp.MustCompile(`^(?:([0-7]|mon|tue|wed|thu|fri|sat|sun)-7|([1-6]|mon|tue|wed|thu|fri|sat)-sun)(?:/([1-9]))?$`)

// rewriteSundays rewrites the items of a day-of-week field that end the week with Sunday, such as 7, 5-7 or mon-sun.
// The cron library knows Sunday only as day 0.
func rewriteSundays(field string) string {
	var items []string
	for item := range strings.SplitSeq(strings.ToLower(field), ",") {
		m := rangeToSunday.FindStringSubmatch(item)
		switch {
		case item == "7":
			items = append(items, "0")
		case m == nil:
			items = append(items, item)
		default:
			first, err := strconv.Atoi(m[1] + m[2])
			if err != nil {
				first = slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, m[1]+m[2])
			}
			step, _ := strconv.Atoi(m[3]) // A range without a step gives 0.
			for weekday := first; weekday <= 7; weekday += max(1, step) {
				items = append(items, strconv.Itoa(weekday%7))
			}
		}
	}
	return strings.Join(items, ",")
}

// parseCron returns the function that finds the next run of five cron fields in a time zone.
//
// A schedule that runs in every hour follows real time. Any other schedule follows the wall clock, so that a change of
// daylight saving time neither skips nor repeats a run.
func parseCron(fields []string, zone *time.Location) (func(after time.Time) time.Time, error) {
	parsed, err := cron.ParseStandard("CRON_TZ=UTC " + strings.Join(fields[:4], " ") + " " + rewriteSundays(fields[4]))
	spec, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok || spec.Next(time.Unix(0, 0)).IsZero() {
		return nil, errSchedule
	}
	const allHours = 1<<24 - 1
	if spec.Hour&allHours == allHours {
		spec.Location = zone
		return spec.Next, nil
	}
	return func(after time.Time) time.Time {
		// Near a clock change, a run that is still to come can have an earlier wall-clock time than the present.
		const near = 3 * time.Hour
		wall := after.UTC().Add(min(utcOffset(after.Add(-near), zone), utcOffset(after.Add(near), zone)))
		for wall = spec.Next(wall); !wall.IsZero(); wall = spec.Next(wall) {
			if at := resolveWallClock(wall, zone); at.After(after) {
				return at
			}
		}
		return time.Time{}
	}, nil
}

func utcOffset(at time.Time, zone *time.Location) time.Duration {
	_, seconds := at.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// resolveWallClock returns the instant at which the clocks of a zone show the date and time that wall has in UTC. A time
// that the clocks skip moves forward by the length of the gap. For a time that occurs twice, the result is always the same one.
func resolveWallClock(wall time.Time, zone *time.Location) time.Time {
	at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, zone)
	return at.Add(max(0, wall.Sub(at.Add(utcOffset(at, zone)))))
}
