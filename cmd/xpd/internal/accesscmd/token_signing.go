package accesscmd

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

type tokenSigningKeyCmd struct {
	tokenFileFlags

	Name       string `arg:"" help:"Name of your server's token, which needs the assign and ingest roles. The signing key is valid only as long as this token."`
	SecretFile string `required:"" env:"XPD_SECRET_FILE" type:"path" placeholder:"FILE" help:"File with the cluster secret."`
}

// Run derives the signing key from the token and the secret. It changes nothing, and always prints the same key.
func (c *tokenSigningKeyCmd) Run(s command.Streams) error {
	entries, err := access.ReadFile(c.File)
	if err != nil {
		return addTokenFileHint(err)
	}
	i := slices.IndexFunc(entries, func(e access.Entry) bool { return e.Name == c.Name && !e.Expired(time.Now()) })
	if i < 0 {
		return fmt.Errorf("the token file %s has no valid token named %s: xpd token list shows the names", c.File, c.Name)
	}
	secret, err := ReadSecret(c.SecretFile)
	if err != nil {
		return err
	}
	key, err := access.SigningKey(secret, entries[i])
	if err != nil {
		return err
	}
	return output.Printf(s.Out, c.JSON, map[string]string{"name": c.Name, "signing_key": key}, "%s\n", key)
}

// ReadSecret reads the cluster's secret from the file that --secret-file names.
func ReadSecret(file string) (pgcluster.Secret, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("--secret-file: %w", err)
	}
	secret, err := pgcluster.ParseSecret(text)
	if err != nil {
		return nil, fmt.Errorf("--secret-file %s: %w", file, err)
	}
	return secret, nil
}
