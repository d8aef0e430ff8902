package pgconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// header is the first line of each configuration file that xpd renders.
const header = "# Written by xpd. Changes are overwritten.\n"

// PostgreSQLConf renders postgresql.conf. s holds the settings that the failover controller determines.
// The result depends only on n and s, so writing the file is idempotent.
func (n Node) PostgreSQLConf(s Ordered) string {
	member, _ := n.Member(n.ID)
	self := cmp.Or(n.Listen, member)
	settings := staticDefaults(pgcluster.OwnedByPeople)
	maps.Copy(settings, n.Defaults)
	maps.Copy(settings, n.Settings)
	maps.Copy(settings, staticDefaults(pgcluster.OwnedByAgent))
	maps.Copy(settings, map[string]string{
		"default_transaction_read_only": onOff(!s.Writable),
		"listen_addresses":              self.Host,
		"port":                          strconv.Itoa(self.PGPort),
		"primary_conninfo":              n.primaryConninfo(s),
		"primary_slot_name":             s.UpstreamSlot(n.ID),
		"restore_command":               "",
		"synchronous_standby_names":     s.Sync,
		"unix_socket_directories":       n.SocketDir,
	})
	if member.Delay > 0 {
		settings["recovery_min_apply_delay"] = strconv.FormatInt(member.Delay.Milliseconds(), 10)
	}
	if s.HoldSubscriptions {
		settings["dynamic_library_path"] = n.Dir.holdDir() + ":" + cmp.Or(settings["dynamic_library_path"], "$libdir")
	}
	maps.Copy(settings, n.logicalSlotSettings(s))
	maps.Copy(settings, n.tlsSettings())
	var b strings.Builder
	b.WriteString(header)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if n.Version.Has(pgcluster.SettingNamed(name)) {
			fmt.Fprintf(&b, "%s = %s\n", name, quoteSetting(settings[name]))
		}
	}
	return b.String()
}

// staticDefaults returns the defaults, which are the same on every node, of the settings that owner may change.
// OwnedByPeople selects the settings of users, and OwnedByAgent selects the settings that only xpd may change.
func staticDefaults(owner pgcluster.Owner) map[string]string {
	settings := map[string]string{}
	for _, s := range pgcluster.Settings() {
		if s.Owner == owner && s.Default != "" {
			settings[s.Name] = s.Default
		}
	}
	return settings
}

// tlsSettings returns the settings that the agent owns when TLS is enabled.
func (n Node) tlsSettings() map[string]string {
	if !n.TLS {
		return nil
	}
	settings := map[string]string{"ssl_ca_file": n.Dir.caCert(), "ssl_cert_file": n.Dir.ownCert(), "ssl_key_file": n.Dir.ownCert()}
	for _, s := range pgcluster.Settings() {
		if _, known := settings[s.Name]; s.Owner == pgcluster.OwnedByAgentWithTLS && !known {
			settings[s.Name] = s.Default // Empty defaults count too, for example to disable an adopted certificate revocation list.
		}
	}
	return settings
}

// Owned returns the sorted names of the settings that only the agent may change.
func (n Node) Owned() []string {
	var names []string
	for _, s := range pgcluster.Settings() {
		if n.owns(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

func (n Node) owns(s pgcluster.Setting) bool {
	return s.Owner == pgcluster.OwnedByAgent || s.Owner == pgcluster.OwnedByAgentWithTLS && n.TLS
}

// Guarded returns the names of the settings that ALTER SYSTEM must not change to any value. Users can change some of
// them, but only through the agent.
func (n Node) Guarded() []string {
	var names []string
	for _, s := range pgcluster.Settings() {
		if s.Guarded || n.owns(s) {
			names = append(names, s.Name)
		}
	}
	return names
}

func quoteSetting(v string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`, "\n", `\n`, "\r", `\r`).Replace(v) + "'"
}

func onOff(b bool) string {
	if b {
		return "on"
	}
	return "off"
}
