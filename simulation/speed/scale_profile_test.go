package speed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// profileInterval is the time between samples. Sampling takes CPU time from the nodes.
const profileInterval = 25 * time.Millisecond

// profileSample describes the primary's sessions at one moment, and the machine's CPUs since the previous sample.
type profileSample struct {
	at    time.Time
	waits []string
	ticks map[string]int
}

// waitsSQL lists the wait events of the active sessions, and the disk waits of the checkpointer and of autovacuum.
const waitsSQL = `
SELECT ARRAY(SELECT concat(nullif(backend_type, 'client backend') || ' ', coalesce(wait_event, 'CPU')) FROM pg_stat_get_activity(NULL)
    WHERE pid <> pg_backend_pid() AND (state = 'active' AND backend_type = 'client backend' OR wait_event_type = 'IO'))`

// recordProfile takes samples until ended is closed.
func recordProfile(ctx context.Context, conn *pgx.Conn, ended <-chan struct{}) (profile []profileSample, err error) {
	previous, err := readCPUTicks()
	for err == nil {
		select {
		case <-ended:
			return profile, nil
		case <-time.After(profileInterval):
		}
		s := profileSample{at: time.Now(), ticks: map[string]int{}}
		current, readErr := readCPUTicks()
		for state, ticks := range current {
			s.ticks[state] = ticks - previous[state]
		}
		err = errors.Join(readErr, conn.QueryRow(ctx, waitsSQL).Scan(&s.waits))
		profile, previous = append(profile, s), current
	}
	return nil, err
}

// readCPUTicks returns the time that the CPUs have spent in each state. Stolen time went to other virtual machines.
func readCPUTicks() (map[string]int, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return nil, err
	}
	var user, nice, system, idle, ioWait, irq, softIRQ, stolen int
	_, err = fmt.Sscanf(string(stat), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &stolen)
	return map[string]int{"user": user + nice, "kernel": system + irq + softIRQ, "idle": idle, "disk wait": ioWait, "stolen": stolen}, err
}

// describeProfile summarizes the samples that were taken while one of the slowest 1 % of requests was waiting.
func describeProfile(profile []profileSample, requests []sample) string {
	slowest := slices.SortedFunc(slices.Values(requests), func(a, b sample) int { return cmp.Compare(b.took(), a.took()) })[:len(requests)/100]
	waits, ticks, seconds := map[string]int{}, map[string]int{}, map[string]int{}
	for _, r := range slowest {
		seconds[r.due.Format(time.TimeOnly)]++
	}
	for _, s := range profile {
		if !slices.ContainsFunc(slowest, func(r sample) bool { return s.at.After(r.due) && s.at.Before(r.answered) }) {
			continue
		}
		for _, wait := range s.waits {
			waits[wait]++
		}
		for state, n := range s.ticks {
			ticks[state] += n
		}
	}
	return fmt.Sprintf("The slowest 1 %% of requests:\n  started at: %s\n  the primary's sessions: %s\n  the CPUs: %s",
		formatShares(seconds), formatShares(waits), formatShares(ticks))
}

// formatShares lists the five largest counts as percentages.
func formatShares(counts map[string]int) string {
	total := 0
	for _, n := range counts {
		total += n
	}
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	names = names[:min(len(names), 5)]
	for i, name := range names {
		names[i] = fmt.Sprintf("%s %d %%", name, 100*counts[name]/max(total, 1))
	}
	return strings.Join(names, ", ")
}
