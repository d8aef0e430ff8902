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

// Adopted is the configuration that the agent keeps from an existing server that xpd has adopted.
type Adopted struct {
	DataDir  string            `json:"data_dir"`
	Settings map[string]string `json:"settings,omitempty"`
	HBA      []string          `json:"hba,omitempty"` // pg_hba.conf rules for roles other than the agent's
	Ident    []string          `json:"ident,omitempty"`
	Roles    bool              `json:"roles"` // the agent's roles and database have been created

	Environment map[string]string `json:"environment,omitempty"` // the server's environment, for commands such as archive_command
}

// adoptedFile is in PGDATA so that clones inherit it. After a failover to a clone, the adopted server's applications
// find the same settings and can still log in.
const adoptedFile = "xpd.adopted.json"

// WriteForClones writes ad into the data directory. It omits the environment, which may contain secrets that would end
// up in every base backup.
func (ad *Adopted) WriteForClones(files userfs.Owner) error {
	public := *ad
	public.Environment = nil
	b, err := json.MarshalIndent(public, "", "  ")
	if err != nil {
		return err
	}
	return files.Replace(filepath.Join(ad.DataDir, adoptedFile), append(b, '\n'))
}

// readAdopted returns the adopted configuration in a data directory, or nil if there is none. An unreadable file yields
// an empty configuration, which admits no application roles.
func readAdopted(files userfs.Owner, data string) *Adopted {
	b, err := files.ReadFile(filepath.Join(data, adoptedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var ad Adopted
	if err != nil || json.Unmarshal(b, &ad) != nil {
		return &Adopted{}
	}
	// Validate the content again, because PostgreSQL's user can write to the file.
	ad.HBA = slices.DeleteFunc(ad.HBA, func(line string) bool {
		return strings.ContainsAny(line, "\r\n") || !isAdoptableRule(line)
	})
	ad.Ident = slices.DeleteFunc(ad.Ident, func(line string) bool { return strings.ContainsAny(line, "\r\n") })
	maps.DeleteFunc(ad.Settings, func(name, value string) bool { return !isAdoptableSetting(name, value) })
	maps.DeleteFunc(ad.Environment, func(name, _ string) bool { return !isAdoptableVariable(name) })
	return &ad
}
