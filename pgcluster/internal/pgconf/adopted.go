package pgconf

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Adopted is what the agent keeps of a server that others had set up before.
type Adopted struct {
	DataDir  string            `json:"data_dir"`
	Settings map[string]string `json:"settings,omitempty"`
	HBA      []string          `json:"hba,omitempty"` // rules for roles that are not the agent's
	Ident    []string          `json:"ident,omitempty"`
	Roles    bool              `json:"roles"` // the agent's roles and database are there

	Environment map[string]string `json:"environment,omitempty"` // of the server, for what it runs
}

// adoptedFile is in PGDATA, so that a clone has it, too: after a failover to one, the
// applications of the adopted server find the same settings, and may log in.
const adoptedFile = "xpd.adopted.json"

// LeaveForClones writes ad into the data directory, without the environment: it may hold keys,
// and every base backup would have them.
func (ad *Adopted) LeaveForClones(files userfs.Owner) error {
	public := *ad
	public.Environment = nil
	b, err := json.MarshalIndent(public, "", "  ")
	if err != nil {
		return err
	}
	return files.Replace(filepath.Join(ad.DataDir, adoptedFile), append(b, '\n'))
}

// readAdopted returns what came with a clone into a data directory, or nil if that is
// nothing. Rules that cannot be read let nobody in.
func readAdopted(files userfs.Owner, data string) *Adopted {
	b, err := files.ReadFile(filepath.Join(data, adoptedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var ad Adopted
	if err != nil || json.Unmarshal(b, &ad) != nil {
		return &Adopted{}
	}
	// PostgreSQL's user may have written to it.
	ad.HBA = slices.DeleteFunc(ad.HBA, func(line string) bool {
		return strings.ContainsAny(line, "\r\n") || !adoptableRule(line)
	})
	ad.Ident = slices.DeleteFunc(ad.Ident, func(line string) bool { return strings.ContainsAny(line, "\r\n") })
	maps.DeleteFunc(ad.Settings, func(name, value string) bool { return !adoptable(name, value) })
	maps.DeleteFunc(ad.Environment, func(name, _ string) bool { return !adoptableVariable(name) })
	return &ad
}
