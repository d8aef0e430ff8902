package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/selfsetup"
	"github.com/xpd-platform/xpd/pgcluster"
)

// singleNodeAddresses is the default of --single-node. A loopback address stays valid when the host's address changes,
// and Debian's own PostgreSQL has port 5432.
const singleNodeAddresses = "127.0.0.1:8300:8400:5433"

// runSingleNode supplies the defaults and the credentials of --single-node, and then runs the node like any other.
func (c *runCmd) runSingleNode(ctx context.Context, s streams, logger *slog.Logger) error {
	self, err := c.parseSingleMember()
	if err != nil {
		return err
	}
	c.Node, c.Cluster = string(self.ID), self.String()
	setup := selfsetup.Setup{NodeDir: c.Dir, Self: self, Hosts: slices.Concat(localHosts, c.HostName), Logger: logger}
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
		if err := setup.WriteSignIn(s.out, c.SecretFile, c.TLSDir); err != nil {
			return err
		}
	}
	return c.runNode(ctx, logger)
}

// parseSingleMember returns the only member of a cluster that --single-node creates.
func (c *runCmd) parseSingleMember() (pgcluster.Member, error) {
	members, err := pgcluster.ParseMembers(cmp.Or(c.Cluster, cmp.Or(c.Node, "n1")+"="+singleNodeAddresses))
	switch {
	case err != nil:
		err = fmt.Errorf("--node, --cluster: %w", err)
	case c.Join || c.AdoptFrom != "" || c.Replaced != "":
		err = errors.New("--single-node creates its own cluster, so it cannot be combined with --join, --adopt-from or --replaced")
	case len(members) > 1:
		err = fmt.Errorf("--single-node is set, but --cluster lists %d nodes: list only this node, or omit --single-node", len(members))
	case members[0].Witness || members[0].NoFailover || members[0].NoSync:
		err = errors.New("--cluster: a single node is the primary, so it cannot have the tag witness, nofailover, nosync or delay")
	case c.Node != "" && c.Node != string(members[0].ID):
		err = fmt.Errorf("--node is %s, but --cluster lists only %s", c.Node, members[0].ID)
	default:
		return members[0], nil
	}
	return pgcluster.Member{}, err
}
