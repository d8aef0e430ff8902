package pgconf

import (
	"maps"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
)

// In this file, a "program" is a PostgreSQL setting that runs code on the host, such as archive_command.

// noProgramsFile marks a cluster that was bootstrapped with a ban on changing such settings through the API. The file is in PGDATA,
// so that hosts that join later follow the same policy. A cluster without the file may rely on such a setting. If a new host
// applied its own ban there, it would ignore the cluster's archive_command, and archive nothing once it became the primary.
const noProgramsFile = "xpd.no-programs"

// MarkPrograms creates noProgramsFile in a new cluster's data directory if the options forbid such settings at bootstrap.
func (c *UserSettings) MarkPrograms(data string) error {
	if !c.opts.ForbidAtBootstrap {
		return nil
	}
	return c.opts.Files.Replace(filepath.Join(data, noProgramsFile), nil)
}

// ForbidsPrograms reports whether this host ignores cluster settings that run code.
func (c *UserSettings) ForbidsPrograms() bool {
	if override := c.opts.ForbidPrograms; override != nil {
		return *override
	}
	return exists(filepath.Join(c.opts.Data, noProgramsFile))
}

// ClusterPrograms returns the cluster settings that run code, except those that this host also sets to the same value.
func (c *UserSettings) ClusterPrograms() []Assignment {
	return c.programsIn(c.ClusterConfig().Settings)
}

func (c *UserSettings) programsIn(settings map[string]string) []Assignment {
	var programs []Assignment
	for name, value := range settings {
		if pgcluster.RunsCode(name, value) && value != c.opts.Node.Settings[name] {
			programs = append(programs, Assignment{name, value})
		}
	}
	return programs
}

// filterForbidden returns settings, which may have come through the API, without those that run code if this host forbids them.
// It keeps a setting that has the same value in this host's own settings or in the adopted server's configuration.
func (c *UserSettings) filterForbidden(settings map[string]string) map[string]string {
	programs := c.programsIn(settings)
	if len(programs) == 0 || !c.ForbidsPrograms() {
		return settings
	}
	settings = maps.Clone(settings)
	ad := c.Adopted()
	for _, s := range programs {
		if ad == nil || ad.Settings[s.Name] != s.Value {
			delete(settings, s.Name)
		}
	}
	return settings
}

// forbiddenWarnings returns a warning for each cluster setting that this host forbids.
func (c *UserSettings) forbiddenWarnings() []string {
	clusterSettings := c.ClusterConfig().Settings
	allowed := c.filterForbidden(clusterSettings)
	var warnings []string
	for name, value := range clusterSettings {
		if _, ok := allowed[name]; !ok {
			warnings = append(warnings, Assignment{name, value}.String()+": this host forbids changing this setting through the API: "+pgcluster.ProgramsRemedy)
		}
	}
	return warnings
}
