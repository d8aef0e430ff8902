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

// String hides where there may be a password.
func (s Assignment) String() string {
	if s.Name == "primary_conninfo" {
		return s.Name + "=(hidden)"
	}
	return s.Name + "=" + s.Value
}

// Saved is what must outlive the agent. What it points to never changes; it is replaced.
type Saved struct {
	Settings Ordered            `json:"settings"`
	Config   *pgcluster.Config  `json:"config,omitempty"`  // the newest that the cluster agreed on
	Proven   *map[string]string `json:"proven,omitempty"`  // chosen settings with which a server has served
	Adopted  *Adopted           `json:"adopted,omitempty"` // what was taken over from a server that others had set up
	Initial  *map[string]string `json:"initial,omitempty"` // what the node's data began with, where people choose nothing
	Feeds    *Feeds             `json:"feeds,omitempty"`

	Environment *map[string]string `json:"environment,omitempty"` // of the adopted server, on a clone of it
}

// Options are where Choices come from.
type Options struct {
	Node   Node   // as it was started: its settings are this host's own
	Data   string // PGDATA
	BinDir string // PostgreSQL's programs
	Trial  string // a folder for starts without data, its name no longer than that of Node.Run
	Saved  func() Saved
	// Program runs one of PostgreSQL's to its end. Its error tells what it said last.
	Program func(ctx context.Context, name string, args ...string) error
	Files   userfs.Owner
	Log     *slog.Logger

	ForbidPrograms  *bool // among the cluster's settings; nil: as the cluster began
	BeginForbidding bool  // a cluster that begins on this host forbids them
}

// Choices are the settings that people chose for a node, and what PostgreSQL makes of them.
// Its methods may be called from any goroutine.
type Choices struct {
	o      Options
	system autoConf
	trials *trials

	mu       sync.Mutex
	version  pgcluster.Version // with binDir: those of Options, until UsePrograms
	binDir   string
	agreed   pgcluster.Config      // newest that is known; its maps and slices never change
	answers  map[Assignment]string // what PostgreSQL has said about each; empty is yes
	refused  map[Assignment]string // what PostgreSQL does not take, and why
	rejected map[Assignment]string // what a start has failed with, and why
	lastGood bool                  // a start failed, and it is not known why: the next is without what never served
	launched map[string]string     // with which the last server was started
	needs    Needs                 // of a standby
}

// New returns the choices for a node, with what was agreed on before.
func New(o Options) *Choices {
	c := &Choices{
		o: o, version: o.Node.Version, binDir: o.BinDir, answers: map[Assignment]string{}, rejected: map[Assignment]string{},
		system: newAutoConf(o.Data, o.Files),
		trials: &trials{dir: o.Trial, data: o.Data, files: o.Files, program: o.Program},
	}
	if saved := o.Saved().Config; saved != nil {
		c.agreed = *saved
	}
	return c
}

// UsePrograms has another version of PostgreSQL judge all settings anew.
func (c *Choices) UsePrograms(dir string, v pgcluster.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.binDir, c.version = dir, v
	c.answers, c.rejected, c.lastGood = map[Assignment]string{}, map[Assignment]string{}, false
}

// Agree takes a newer configuration of the cluster, and reports whether it is one. One without
// members is none: nobody has agreed on it yet.
func (c *Choices) Agree(next pgcluster.Config) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.agreed
	if len(next.Members) == 0 || next.Version < known.Version || (next.Version == known.Version && next.Equal(known)) {
		return false
	}
	c.agreed = next
	if !maps.Equal(next.Settings, known.Settings) { // all get another try
		c.lastGood, c.rejected = false, map[Assignment]string{}
	}
	return true
}

// Agreed returns the newest configuration of the cluster.
func (c *Choices) Agreed() pgcluster.Config {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.agreed
}

// Members returns the members that are known now.
func (c *Choices) Members() []pgcluster.Member {
	if agreed := c.Agreed().Members; len(agreed) > 0 {
		return agreed
	}
	return c.o.Node.Members
}

// Adopted returns what was taken over on this node or came with a clone, or nil if
// nothing was.
func (c *Choices) Adopted() *Adopted {
	if ad := c.o.Saved().Adopted; ad != nil {
		return ad
	}
	ad := readAdopted(c.o.Files, c.o.Data)
	if kept := c.o.Saved().Environment; ad != nil && len(ad.Environment) == 0 && kept != nil {
		ad.Environment = *kept
	}
	return ad
}

// Rules returns Adopted without the rules that PostgreSQL does not take.
func (c *Choices) Rules() *Adopted {
	ad := c.Adopted()
	if ad == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	out := *ad
	out.HBA = slices.DeleteFunc(slices.Clone(ad.HBA), func(rule string) bool { return c.refused[Assignment{hbaRule, rule}] != "" })
	return &out
}

// Node returns the node as the next start is to find it.
func (c *Choices) Node() Node {
	n, chosen := c.o.Node, c.forStart()
	n.Members = c.Members()
	if own, known := c.o.Node.Member(n.ID); known {
		n.Listen = own
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.Version, n.Settings = c.version, c.needs.raise(chosen)
	return n
}

// layers returns the settings that people chose, of which a later layer wins: what
// an adopted server had, this host's own, the cluster's. Below them is what a cluster that
// began with xpd has: its libraries, and what suits the host.
func (c *Choices) layers() []map[string]string {
	all := []map[string]string{c.libraries(), c.o.Saved().initial(), c.o.Node.Settings, c.allowed(c.Agreed().Settings)}
	if ad := c.Adopted(); ad != nil {
		settings := maps.Clone(ad.Settings)
		for name := range c.o.Node.tlsSettings() {
			delete(settings, name) // it had certificates of its own
		}
		all = append([]map[string]string{settings}, all...)
	}
	return all
}

// Wanted returns the settings that people chose and PostgreSQL takes.
func (c *Choices) Wanted() map[string]string {
	layers := c.layers()
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]string{}
	for _, layer := range layers {
		for name, value := range layer {
			s := Assignment{name, value}
			if c.refused[s] == "" && c.rejected[s] == "" {
				all[name] = value
			}
		}
	}
	return all
}

// forStart returns the settings for the next start: those that are wanted, unless one of them
// may be why the last one failed.
func (c *Choices) forStart() map[string]string {
	if c.LastGood() {
		return c.allowed(c.proven())
	}
	return c.Wanted()
}

// effective returns written settings as they count: ALTER SYSTEM outranks them.
func (c *Choices) effective(written map[string]string) map[string]string {
	all := maps.Clone(written)
	for _, s := range c.system.read() {
		all[s.Name] = s.Value
	}
	return all
}

func (c *Choices) proven() map[string]string {
	if p := c.o.Saved().Proven; p != nil {
		return *p
	}
	return map[string]string{}
}

// Complaints tells people which settings are left out, and why.
func (c *Choices) Complaints() []string {
	all := c.forbidden()
	if c.LastGood() {
		_, unproven := c.candidates()
		for _, s := range unproven {
			all = append(all, s.String()+": "+didNotStart)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, out := range []map[Assignment]string{c.refused, c.rejected} {
		for s, reason := range out {
			all = append(all, s.String()+": "+reason)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Launching notes with what a server is about to be started.
func (c *Choices) Launching() {
	all := c.effective(c.forStart())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.launched = all
}

const systemServedSQL = `
SELECT lower(name), coalesce(setting, '') FROM pg_file_settings
WHERE applied AND sourcefile = current_setting('data_directory') || '/postgresql.auto.conf'`

// Prove returns the settings with which a server answers, to be saved: those that it was
// started with, and what ALTER SYSTEM has set since and does not wait for a restart. It
// returns nil if they are saved already.
func (c *Choices) Prove(ctx context.Context, conn *pgx.Conn) (*map[string]string, error) {
	c.mu.Lock()
	served := maps.Clone(c.launched)
	c.mu.Unlock()
	if served == nil { // somebody before us has started it
		served = maps.Clone(c.proven())
	}
	bySystem, err := querySettings(ctx, conn, systemServedSQL)
	if err != nil {
		return nil, fmt.Errorf("look at what ALTER SYSTEM has set: %w", err)
	}
	for _, s := range bySystem {
		served[s.Name] = s.Value
	}
	if maps.Equal(c.proven(), served) {
		return nil, nil
	}
	return &served, nil
}

func querySettings(ctx context.Context, conn *pgx.Conn, sql string, args ...any) ([]Assignment, error) {
	rows, err := conn.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Assignment])
}

// Need sets what the next start needs at least; nil: nothing, for it is no standby. It reports
// whether that changes the settings.
func (c *Choices) Need(next Needs) bool {
	chosen := c.forStart()
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.needs
	c.needs = next
	return !maps.Equal(before.raise(chosen), next.raise(chosen))
}

// Needs returns what the next start needs at least.
func (c *Choices) Needs() Needs {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.needs
}

// ResetSystem takes back, before a start, what ALTER SYSTEM has set and PostgreSQL might not
// start with, or do what it must not: what is the agent's, and what is lower than a standby
// needs. It returns what that was.
func (c *Choices) ResetSystem() ([]string, error) {
	guarded, needs := c.o.Node.Guarded(), c.Needs()
	found, err := c.system.reset(func(s Assignment) bool {
		return slices.Contains(guarded, s.Name) || pgcluster.OutOfBounds(s.Name, s.Value) != "" || needs.moreThan(s)
	})
	var texts []string
	for _, s := range found {
		texts = append(texts, s.String())
	}
	return texts, err
}

// CleanSystem takes the agent's settings out of postgresql.auto.conf, such as the
// primary_conninfo of a standby; the file as it was stays beside it.
func (c *Choices) CleanSystem() error {
	ours := func(s Assignment) bool { return slices.Contains(c.o.Node.Owned(), s.Name) || s.Name == "wal_level" }
	if !slices.ContainsFunc(c.system.read(), ours) {
		return nil
	}
	if err := c.system.keepCopy(); err != nil {
		return err
	}
	_, err := c.system.reset(ours)
	return err
}

// join renders assignments for a log.
func join(all []Assignment) string {
	var texts []string
	for _, s := range all {
		texts = append(texts, s.String())
	}
	return strings.Join(texts, ",")
}
