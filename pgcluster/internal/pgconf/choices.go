package pgconf

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Assignment is a setting and its value.
type Assignment struct{ Name, Value string }

// String returns name=value. It hides the value of primary_conninfo, which may contain a password.
func (s Assignment) String() string {
	if s.Name == "primary_conninfo" {
		return s.Name + "=(hidden)"
	}
	if s.Name == managedRule {
		return fmt.Sprintf("the rule %q, whose clients are rejected until you correct the rule with pgctl hba", s.Value)
	}
	return s.Name + "=" + s.Value
}

// Saved is the configuration state that persists across restarts of the agent. The values behind its pointers are
// replaced, never modified.
type Saved struct {
	Settings Ordered            `json:"settings"`          // the settings that the failover controller's commands determine
	Config   *pgcluster.Config  `json:"config,omitempty"`  // the newest cluster configuration
	Proven   *map[string]string `json:"proven,omitempty"`  // last known good user settings, with which a server has started and responded
	Adopted  *Adopted           `json:"adopted,omitempty"` // the configuration of the adopted server
	Initial  *map[string]string `json:"initial,omitempty"` // defaults that were chosen when the node's data was created
	Feeds    *LogicalSlotState  `json:"feeds,omitempty"`   // the state of the logical replication slots

	Environment *map[string]string `json:"environment,omitempty"` // the adopted server's environment, if this node is a clone of that server
}

// Options configures [UserSettings].
type Options struct {
	Node     Node   // the node's startup configuration, with the settings of this host
	Data     string // PGDATA
	BinDir   string // directory of PostgreSQL's binaries
	TrialDir string // directory for trial starts; the path must be no longer than that of the node's socket directory
	Saved    func() Saved
	// Program runs a PostgreSQL binary to completion. The error includes the program's last output.
	Program func(ctx context.Context, name string, args ...string) error
	Files   userfs.Owner
	Log     *slog.Logger

	ForbidPrograms    *bool // whether to ignore cluster settings that run code; nil uses the choice made at bootstrap
	ForbidAtBootstrap bool  // a cluster that is bootstrapped on this host forbids settings that run code
}

// UserSettings merges the user-chosen settings of a node, and tracks which of them PostgreSQL accepts. It is safe for
// concurrent use.
type UserSettings struct {
	opts     Options
	autoConf autoConf
	trials   *trialRunner

	mu            sync.Mutex
	version       pgcluster.Version // version and binDir come from Options until UseBinaries is called
	binDir        string
	clusterConfig pgcluster.Config      // the newest known cluster configuration; its maps and slices are immutable
	validated     map[Assignment]string // cached validation results: the rejection reason, or "" if valid
	invalid       map[Assignment]string // current settings that failed validation, with the reason
	failedAtStart map[Assignment]string // settings that made a start fail, with the reason
	useLastGood   bool                  // a start failed for an unknown reason, so the next start uses the last known good settings
	launched      map[string]string     // the settings of the last start
	minimums      Minimums              // minimum settings, on a standby
}

// New returns the UserSettings for a node, starting from the saved cluster configuration.
func New(o Options) *UserSettings {
	c := &UserSettings{
		opts: o, version: o.Node.Version, binDir: o.BinDir, validated: map[Assignment]string{}, failedAtStart: map[Assignment]string{},
		autoConf: newAutoConf(o.Data, o.Files),
		trials:   &trialRunner{dir: o.TrialDir, data: o.Data, files: o.Files, program: o.Program},
	}
	if saved := o.Saved().Config; saved != nil {
		c.clusterConfig = *saved
	}
	return c
}

// UseBinaries switches to another PostgreSQL version and discards all validation results.
func (c *UserSettings) UseBinaries(dir string, v pgcluster.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.binDir, c.version = dir, v
	c.validated, c.failedAtStart, c.useLastGood = map[Assignment]string{}, map[Assignment]string{}, false
}

// SetClusterConfig stores next as the cluster configuration and reports whether anything changed. It ignores an older
// configuration, and a configuration without members, which Raft has not committed yet.
func (c *UserSettings) SetClusterConfig(next pgcluster.Config) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.clusterConfig
	if next.HBA == nil { // Managed rules are never unset. A state that has lost them must not bring back the default rule.
		next.HBA = known.HBA
	}
	if len(next.Members) == 0 || next.Version < known.Version || (next.Version == known.Version && next.Equal(known)) {
		return false
	}
	c.clusterConfig = next
	if !maps.Equal(next.Settings, known.Settings) { // Changed settings give all failed settings another try.
		c.useLastGood, c.failedAtStart = false, map[Assignment]string{}
	}
	return true
}

// ClusterConfig returns the newest configuration of the cluster.
func (c *UserSettings) ClusterConfig() pgcluster.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clusterConfig
}

// MembersOfAllSites returns the members and the nodes of the other site, all of which connect to this node's server.
func (c *UserSettings) MembersOfAllSites() []pgcluster.Member {
	return slices.Concat(c.Members(), c.ClusterConfig().Remote)
}

// Members returns the members that are known now.
func (c *UserSettings) Members() []pgcluster.Member {
	if members := c.ClusterConfig().Members; len(members) > 0 {
		return members
	}
	return c.opts.Node.Members
}

// Adopted returns the configuration that this node adopted or inherited through a clone, or nil.
func (c *UserSettings) Adopted() *Adopted {
	if ad := c.opts.Saved().Adopted; ad != nil {
		return ad
	}
	ad := readAdopted(c.opts.Files, c.opts.Data)
	if saved := c.opts.Saved().Environment; ad != nil && len(ad.Environment) == 0 && saved != nil {
		ad.Environment = *saved
	}
	return ad
}

// AdoptedWithValidRules is like Adopted, but omits the pg_hba.conf rules that PostgreSQL rejects.
func (c *UserSettings) AdoptedWithValidRules() *Adopted {
	ad := c.Adopted()
	if ad == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	out := *ad
	out.HBA = slices.DeleteFunc(slices.Clone(ad.HBA), func(rule string) bool { return c.invalid[Assignment{hbaRule, rule}] != "" })
	return &out
}

// Node returns the node's configuration for the next start.
func (c *UserSettings) Node() Node {
	n, chosen := c.opts.Node, c.nextStartSettings()
	n.Members, n.Remote, n.HBA = c.Members(), c.ClusterConfig().Remote, c.usableRules()
	if self, known := c.opts.Node.Member(n.ID); known {
		n.Listen = self
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.Version, n.Settings = c.version, c.minimums.raiseToMinimum(chosen)
	return n
}

// settingLayers returns the sources of settings from lowest to highest precedence: the adopted server, the default
// libraries, the initial defaults for the host, this host's own settings, and the cluster's settings. Only clusters
// that xpd initialized have the libraries and the initial defaults.
func (c *UserSettings) settingLayers() []map[string]string {
	layers := []map[string]string{c.defaultLibraries(), c.opts.Saved().initialSettings(), c.opts.Node.Settings, c.filterForbidden(c.ClusterConfig().Settings)}
	if ad := c.Adopted(); ad != nil {
		settings := maps.Clone(ad.Settings)
		for name := range c.opts.Node.tlsSettings() {
			delete(settings, name) // The adopted server's certificates do not apply.
		}
		layers = append([]map[string]string{settings}, layers...)
	}
	return layers
}

// Wanted returns the user-chosen settings that PostgreSQL accepts.
func (c *UserSettings) Wanted() map[string]string {
	layers := c.settingLayers()
	c.mu.Lock()
	defer c.mu.Unlock()
	settings := map[string]string{}
	for _, layer := range layers {
		for name, value := range layer {
			s := Assignment{name, value}
			if c.invalid[s] == "" && c.failedAtStart[s] == "" {
				settings[name] = value
			}
		}
	}
	return settings
}

// nextStartSettings returns the wanted settings, or the last known good settings if a wanted setting may have caused
// the last start to fail.
func (c *UserSettings) nextStartSettings() map[string]string {
	if c.UsesLastGood() {
		return c.filterForbidden(c.lastGoodSettings())
	}
	return c.Wanted()
}

// applyAlterSystem returns the effective settings: written, overridden by the ALTER SYSTEM settings.
func (c *UserSettings) applyAlterSystem(written map[string]string) map[string]string {
	effective := maps.Clone(written)
	for _, s := range c.autoConf.read() {
		effective[s.Name] = s.Value
	}
	return effective
}

func (c *UserSettings) lastGoodSettings() map[string]string {
	if p := c.opts.Saved().Proven; p != nil {
		return *p
	}
	return map[string]string{}
}

// Warnings returns a warning for each ignored setting, with the reason.
func (c *UserSettings) Warnings() []string {
	warnings := c.forbiddenWarnings()
	if c.UsesLastGood() {
		_, unproven := c.partitionSettings()
		for _, s := range unproven {
			warnings = append(warnings, s.String()+": "+didNotStart)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, out := range []map[Assignment]string{c.invalid, c.failedAtStart} {
		for s, reason := range out {
			warnings = append(warnings, s.String()+": "+reason)
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// RecordLaunch records the settings with which the server is about to start.
func (c *UserSettings) RecordLaunch() {
	effective := c.applyAlterSystem(c.nextStartSettings())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.launched = effective
}

const appliedAlterSystemSQL = `
SELECT lower(name), coalesce(setting, '') FROM pg_file_settings
WHERE applied AND sourcefile = current_setting('data_directory') || '/postgresql.auto.conf'`

// ReadLastGood returns the settings of a responding server, for the caller to save as last known good. These are the startup
// settings plus later ALTER SYSTEM changes that need no restart. The result is nil if the settings are already saved.
func (c *UserSettings) ReadLastGood(ctx context.Context, conn *pgx.Conn) (*map[string]string, error) {
	c.mu.Lock()
	settings := maps.Clone(c.launched)
	c.mu.Unlock()
	if settings == nil { // An earlier process started the server.
		settings = maps.Clone(c.lastGoodSettings())
	}
	alterSystem, err := querySettings(ctx, conn, appliedAlterSystemSQL)
	if err != nil {
		return nil, fmt.Errorf("read the ALTER SYSTEM settings: %w", err)
	}
	for _, s := range alterSystem {
		settings[s.Name] = s.Value
	}
	if maps.Equal(c.lastGoodSettings(), settings) {
		return nil, nil
	}
	return &settings, nil
}

func querySettings(ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]Assignment, error) {
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Assignment])
}

// SetMinimums sets the minimum settings for the next start. Pass nil if the server is not a standby. It reports whether the
// resulting settings change.
func (c *UserSettings) SetMinimums(next Minimums) bool {
	chosen := c.nextStartSettings()
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.minimums
	c.minimums = next
	return !maps.Equal(before.raiseToMinimum(chosen), next.raiseToMinimum(chosen))
}

// Minimums returns the minimum settings for the next start.
func (c *UserSettings) Minimums() Minimums {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.minimums
}

// ResetSystem removes unsafe ALTER SYSTEM settings before a start, and returns them. A setting is unsafe if it may be changed
// only through xpd, if its value is out of bounds, or if it is below the minimum for a standby.
func (c *UserSettings) ResetSystem() ([]string, error) {
	protectedNames, minimums := c.opts.Node.Guarded(), c.Minimums()
	found, err := c.autoConf.reset(func(s Assignment) bool {
		return slices.Contains(protectedNames, s.Name) || pgcluster.OutOfBounds(s.Name, s.Value) != "" || minimums.isBelowMinimum(s)
	})
	var texts []string
	for _, s := range found {
		texts = append(texts, s.String())
	}
	return texts, err
}

// CleanSystem removes wal_level and the agent-owned settings, such as a standby's primary_conninfo, from
// postgresql.auto.conf. If it changes the file, it keeps a backup.
func (c *UserSettings) CleanSystem() error {
	isAgentOwned := func(s Assignment) bool { return slices.Contains(c.opts.Node.Owned(), s.Name) || s.Name == "wal_level" }
	if !slices.ContainsFunc(c.autoConf.read(), isAgentOwned) {
		return nil
	}
	if err := c.autoConf.backUp(); err != nil {
		return err
	}
	_, err := c.autoConf.reset(isAgentOwned)
	return err
}

// formatAssignments formats assignments for a log message.
func formatAssignments(assignments []Assignment) string {
	var texts []string
	for _, s := range assignments {
		texts = append(texts, s.String())
	}
	return strings.Join(texts, ",")
}
