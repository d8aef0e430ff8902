package pgconf

import (
	"maps"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
)

// noProgramsFile marks the data of a cluster that began without programs by the API. It is in
// PGDATA, so that a host which joins later does as the others do: one that forbade the
// archive_command of an older cluster would archive nothing after a failover.
const noProgramsFile = "xpd.no-programs"

// MarkPrograms marks the data that a cluster begins with, if this host begins clusters so.
func (c *Choices) MarkPrograms(data string) error {
	if !c.o.BeginForbidding {
		return nil
	}
	return c.o.Files.Replace(filepath.Join(data, noProgramsFile), nil)
}

// ForbidsPrograms reports whether the cluster's settings are left out where they run code.
func (c *Choices) ForbidsPrograms() bool {
	if own := c.o.ForbidPrograms; own != nil {
		return *own
	}
	return exists(filepath.Join(c.o.Data, noProgramsFile))
}

// ClusterPrograms returns the cluster's settings that run code, unless this host has the same itself.
func (c *Choices) ClusterPrograms() []Assignment { return c.programsIn(c.Agreed().Settings) }

func (c *Choices) programsIn(settings map[string]string) []Assignment {
	var all []Assignment
	for name, value := range settings {
		if pgcluster.RunsCode(name, value) && value != c.o.Node.Settings[name] {
			all = append(all, Assignment{name, value})
		}
	}
	return all
}

// allowed returns settings that may have come by the API without those that this host forbids.
func (c *Choices) allowed(settings map[string]string) map[string]string {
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

// forbidden tells people which of the cluster's settings this host leaves out.
func (c *Choices) forbidden() []string {
	agreed := c.Agreed().Settings
	allowed := c.allowed(agreed)
	var all []string
	for name, value := range agreed {
		if _, ok := allowed[name]; !ok {
			all = append(all, Assignment{name, value}.String()+": this host forbids setting it by the API: "+pgcluster.ProgramsRemedy)
		}
	}
	return all
}
