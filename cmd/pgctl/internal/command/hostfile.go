package command

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// HostFile holds the default connection settings on a cluster host. Unlike environment variables, the file also works
// without a login shell, as under sudo, ssh and cron.
const HostFile = "/etc/xpd/pgctl.yaml"

// HasExplicitServer reports whether --server or PGCTL_SERVER is set. In that case pgctl ignores HostFile, whose token
// must only be sent to the host's own cluster.
func HasExplicitServer(cmd *kong.Context) bool {
	return os.Getenv("PGCTL_SERVER") != "" ||
		slices.ContainsFunc(cmd.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "server" })
}

// WithHostFile fills in f from the file at path. It ignores a file that is missing or that the user may not read.
func WithHostFile(f clientflags.Flags, path string) (clientflags.Flags, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	var host struct {
		Server    []string `yaml:"server"`
		CA        string   `yaml:"ca"`
		TokenFile string   `yaml:"token-file"`
	}
	if err := yamlfile.Unmarshal(text, &host); err != nil {
		return f, fmt.Errorf("cannot parse %s (expected the keys server: [HOST, …], ca: FILE and token-file: FILE): %w", path, err)
	}
	if len(host.Server) > 0 {
		f.Server = host.Server
	}
	f.CA = cmp.Or(f.CA, host.CA)
	if os.Getenv(TokenEnv) == "" {
		f.TokenFile = cmp.Or(f.TokenFile, host.TokenFile)
	}
	return f, nil
}
