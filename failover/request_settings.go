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
// the default), and the PostgreSQL settings. While too few standbys are available, ModeProtect (or "") blocks writes and
// ModeAvailable lets them continue. Settings that are not given are unset. Each node writes and reloads its
// settings by itself, and k moves to its new value step by step.
//
// It returns a *RefusedError for invalid settings, for settings that xpd manages itself, and during an operation. However,
// the mode can change at any time, and PostgreSQL settings can change while no primary accepts clients, because the
// operation may need that change to finish.
func Configure(s State, v View, _ Policy, mode Mode, k int, postgres map[string]string) (State, error) {
	if mode == "" {
		mode = ModeProtect
	}
	if mode != ModeProtect && mode != ModeAvailable {
		return s, &RefusedError{fmt.Sprintf("unknown mode %q: use %s or %s", mode, ModeProtect, ModeAvailable)}
	}
	switch maxK := s.countSyncCapable() - 1; {
	case s.SingleNode && k != 0:
		return s, &RefusedError{"k cannot be set in single-node mode, where commits wait for no standby: first grow the cluster to three nodes"}
	case k < 0 || (k > 0 && k > maxK):
		return s, &RefusedError{fmt.Sprintf("k = %d is out of range: use 0 for the default, or 1 to %d standbys that must confirm a commit", k, maxK)}
	case mode == ModeProtect && s.Settings.Mode == ModeAvailable && maxK < 1 && !s.SingleNode:
		return s, &RefusedError{"mode protect needs a standby that can confirm commits: first add a node, or remove a node's nosync tag"}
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

// countSyncCapable counts the members whose role and tags allow them to be synchronous standbys, including the primary.
func (s State) countSyncCapable() int {
	return len(slices.DeleteFunc(slices.Clone(s.Members), func(m pgcluster.Member) bool { return !canBeSync(m) }))
}

// refuseSettings returns the reason why the PostgreSQL settings are invalid, or "".
func refuseSettings(postgres map[string]string) string {
	if len(postgres) > maxSettings {
		return fmt.Sprintf("%d settings are too many: the maximum is %d", len(postgres), maxSettings)
	}
	for _, name := range slices.Sorted(maps.Keys(postgres)) {
		switch value := postgres[name]; {
		case !pgcluster.ValidSettingName(name):
			return fmt.Sprintf("%q is not a valid setting name", name)
		case pgcluster.OwnedSetting(name):
			return fmt.Sprintf("%s is managed by xpd and cannot be set", name)
		case !pgcluster.ValidSettingValue(value):
			return fmt.Sprintf("%s: the value must be a single line of at most 1024 bytes", name)
		case pgcluster.NamesCommand(name) && strings.Contains(value, pgcluster.Hidden):
			return fmt.Sprintf("%s: replace the placeholder %s with the real secret", name, pgcluster.Hidden)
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
			return name + " on all nodes would delay every failover: to delay a single standby, run pgctl node set NAME delay=1h"
		case archivingMode(s) == pgcluster.ArchivingOn && slices.Contains([]string{"archive_mode", "archive_command", "archive_library"}, name):
			return name + " is managed by xpd while backups are enabled: to disable backups, run pgctl backup disable"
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
			return fmt.Sprintf("%s can run code on the hosts, and %s forbids setting it through the API: %s", name, s.Members[i].ID, pgcluster.ProgramsRemedy)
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
	formatK := func(k int) string {
		if k == 0 {
			return "by default"
		}
		return fmt.Sprint(k)
	}
	if set.K != k {
		out = append(out, fmt.Sprintf("k %s, was %s", formatK(k), formatK(set.K)))
	}
	merged := maps.Clone(set.Postgres)
	if merged == nil {
		merged = map[string]string{}
	}
	maps.Copy(merged, postgres)
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		if now, was := quoteSetting(postgres, name), quoteSetting(set.Postgres, name); now != was {
			out = append(out, fmt.Sprintf("%s %s, was %s", name, now, was))
		}
	}
	return out
}

// quoteSetting returns the quoted value of a setting, or "by default" if the setting is not in values.
func quoteSetting(values map[string]string, name string) string {
	if v, ok := values[name]; ok {
		return fmt.Sprintf("%q", v)
	}
	return "by default"
}
