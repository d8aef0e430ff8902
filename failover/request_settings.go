package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxSettings limits the number of PostgreSQL settings that a cluster can configure.
const maxSettings = 200

// Configure replaces the cluster-wide settings: the mode, the number k of standbys that must confirm a commit (0 for
// the default), and the PostgreSQL settings. Settings that are not given are unset. Each node writes and reloads its
// settings by itself, and k moves to its new value step by step.
//
// It returns a *RefusedError for invalid settings, for settings that the agent owns, and during an operation. However,
// the mode can change at any time, and PostgreSQL settings can change while no primary is open, because the operation
// may need that change to finish.
func Configure(s State, v View, _ Policy, mode Mode, k int, postgres map[string]string) (State, error) {
	if mode == "" {
		mode = ModeProtect
	}
	if mode != ModeProtect && mode != ModeAvailable {
		return s, &RefusedError{fmt.Sprintf("there is no mode %q: want %s or %s", mode, ModeProtect, ModeAvailable)}
	}
	switch most := s.countSyncCapable() - 1; {
	case k < 0 || (k > 0 && k > most):
		return s, &RefusedError{fmt.Sprintf("k = %d: want 0 for the default, or 1 to %d standbys to wait for", k, most)}
	case mode == ModeProtect && s.Settings.Mode == ModeAvailable && most < 1:
		return s, &RefusedError{"no standby is there that a commit could wait for: add a node, or take nosync from one, first"}
	}
	if refusal := cmp.Or(refuseSettings(postgres), refusePrograms(s, v, postgres), refuseChange(s, postgres)); refusal != "" {
		return s, &RefusedError{refusal}
	}
	changes := s.Settings.describeChanges(mode, k, postgres)
	if len(changes) == 0 {
		return s, nil
	}
	harmless := s.Primary.Access != AccessOpen || maps.Equal(postgres, s.Settings.Postgres)
	if s.Op != nil && (k != s.Settings.K || !harmless) {
		return s, &RefusedError{s.Op.busyReason()}
	}
	d := newDraft(s.clone(), v)
	set := &d.s.Settings
	if !maps.Equal(postgres, set.Postgres) {
		set.Postgres = maps.Clone(postgres)
		if len(postgres) == 0 {
			set.Postgres = nil
		}
		set.Version = d.highestConfigVersion() + 1
	}
	set.Mode, set.K = mode, k
	d.record(Event{At: v.Wall, Epoch: s.Primary.Epoch, Kind: "settings", Reason: strings.Join(changes, "; ")})
	return d.s, nil
}

func (s State) countSyncCapable() int {
	return len(slices.DeleteFunc(slices.Clone(s.Members), func(m pgcluster.Member) bool { return !canBeSync(m) }))
}

func refuseSettings(postgres map[string]string) string {
	if len(postgres) > maxSettings {
		return fmt.Sprintf("%d settings: want %d at most", len(postgres), maxSettings)
	}
	for _, name := range slices.Sorted(maps.Keys(postgres)) {
		switch value := postgres[name]; {
		case !pgcluster.ValidSettingName(name):
			return fmt.Sprintf("%q is no name of a setting", name)
		case pgcluster.OwnedSetting(name):
			return fmt.Sprintf("%s is set by xpd alone", name)
		case !pgcluster.ValidSettingValue(value):
			return fmt.Sprintf("%s: want a value of one line and up to 1024 bytes", name)
		case pgcluster.NamesCommand(name) && strings.Contains(value, pgcluster.Hidden):
			return fmt.Sprintf("%s: write the key itself in the place of %s", name, pgcluster.Hidden)
		case pgcluster.OutOfBounds(name, value) != "":
			return fmt.Sprintf("%s: %s", name, pgcluster.OutOfBounds(name, value))
		}
	}
	return ""
}

// refuseChange returns a refusal for a changed setting that another pgctl command should manage, or "". It accepts
// values that are already configured.
func refuseChange(s State, postgres map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(postgres)) {
		switch value := postgres[name]; {
		case value == s.Settings.Postgres[name]:
		case name == "recovery_min_apply_delay" && strings.Trim(value, "0") != "":
			return name + " on all nodes would hold up every failover: give one standby a delay, by pgctl node set NAME delay=1h"
		case archivingMode(s) == pgcluster.ArchivingOn && slices.Contains([]string{"archive_mode", "archive_command", "archive_library"}, name):
			return name + " is set by xpd while it takes backups: pgctl backup off ends that"
		}
	}
	return ""
}

// refusePrograms returns a refusal for a changed setting that runs code, if any host forbids such settings, and
// otherwise "". Each host also enforces the ban itself, for example for settings that were accepted while the host was
// unreachable.
func refusePrograms(s State, v View, postgres map[string]string) string {
	i := slices.IndexFunc(s.Members, func(m pgcluster.Member) bool { return v.Reports[m.ID].Report.ForbidsPrograms })
	if i < 0 {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(postgres)) {
		if value := postgres[name]; value != s.Settings.Postgres[name] && pgcluster.RunsCode(name, value) {
			return fmt.Sprintf("%s can run code on the hosts, and %s forbids setting it by the API: %s", name, s.Members[i].ID, pgcluster.ProgramsRemedy)
		}
	}
	return ""
}

// describeChanges returns one phrase for each given value that differs from set.
func (set Settings) describeChanges(mode Mode, k int, postgres map[string]string) []string {
	var out []string
	was := set.Mode
	if was == "" {
		was = ModeProtect
	}
	if was != mode {
		out = append(out, fmt.Sprintf("mode %s, was %s", mode, was))
	}
	number := func(k int) string {
		if k == 0 {
			return "by default"
		}
		return fmt.Sprint(k)
	}
	if set.K != k {
		out = append(out, fmt.Sprintf("k %s, was %s", number(k), number(set.K)))
	}
	all := maps.Clone(set.Postgres)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, postgres)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if now, was := quoteSetting(postgres, name), quoteSetting(set.Postgres, name); now != was {
			out = append(out, fmt.Sprintf("%s %s, was %s", name, now, was))
		}
	}
	return out
}

func quoteSetting(values map[string]string, name string) string {
	if v, ok := values[name]; ok {
		return fmt.Sprintf("%q", v)
	}
	return "by default"
}
