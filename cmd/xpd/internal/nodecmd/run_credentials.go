package nodecmd

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/accesscmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/selfsetup"
	"github.com/xpd-platform/xpd/pgcluster"
)

// runWithGeneratedCredentials creates the credentials that the flags do not specify, and then runs the node like any other.
func (c *Run) runWithGeneratedCredentials(ctx context.Context, s command.Streams, logger *slog.Logger) error {
	node, members, err := c.parseMembers()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == node })
	if i < 0 {
		return fmt.Errorf("node %s is not in --cluster", node)
	}
	setup := selfsetup.Setup{
		NodeDir: c.Dir, Self: members[i], Members: members, Joins: c.Join || c.StandbySite != "", Hosts: slices.Concat(accesscmd.LocalHosts, c.HostName), Logger: logger,
	}
	if c.Container {
		setup.Container, _ = os.Hostname() // Docker uses the container's ID, unless the user chooses a host name.
	}
	if c.SecretFile == "" {
		if c.SecretFile, err = setup.EnsureSecret(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var renewal sync.WaitGroup
	defer renewal.Wait()
	defer cancel()
	if c.TLSDir == "" && !c.Unprotected {
		if c.TLSDir, err = setup.EnsureCertificate(ctx); err != nil {
			return err
		}
		renewal.Go(func() { setup.RenewCertificate(ctx) })
	}
	if c.Tokens == "" && !c.Unprotected {
		if c.Tokens, err = setup.EnsureTokens(ctx); err != nil {
			return err
		}
		if err := setup.WriteSignIn(s.Out, c.SecretFile, c.TLSDir); err != nil {
			return err
		}
	}
	return c.runNode(ctx, logger)
}
