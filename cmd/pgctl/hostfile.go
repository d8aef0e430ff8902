package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
)

// hostFile says on a host of a cluster how that cluster is reached, also where no login
// shell has set variables: under sudo, ssh and cron.
const hostFile = "/etc/xpd/pgctl.yaml"

// namesServer reports whether a flag or a variable says whom to ask. The host's token is
// then not used: it is for the host's cluster alone.
func namesServer(cmd *kong.Context) bool {
	return os.Getenv("PGCTL_SERVER") != "" ||
		slices.ContainsFunc(cmd.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "server" })
}

// withHostFile fills in what the file at path says, if it is there for this user.
func withHostFile(f clientflags.Flags, path string) (clientflags.Flags, error) {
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
	lines := yaml.NewDecoder(strings.NewReader(string(text)))
	lines.KnownFields(true)
	if err := lines.Decode(&host); err != nil && !errors.Is(err, io.EOF) {
		return f, fmt.Errorf("%s: want server: [HOST, …], ca: FILE and token-file: FILE: %w", path, err)
	}
	if len(host.Server) > 0 {
		f.Server = host.Server
	}
	f.CA = cmp.Or(f.CA, host.CA)
	if os.Getenv(tokenEnv) == "" {
		f.TokenFile = cmp.Or(f.TokenFile, host.TokenFile)
	}
	return f, nil
}
