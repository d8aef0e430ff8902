package nodecmd

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// singleNodeAddresses is the default of --single-node. A loopback address stays valid when the host's address changes,
// and Debian's own PostgreSQL has port 5432.
const singleNodeAddresses = "127.0.0.1:8300:8400:5433"

// parseSingleMember returns the only member of a cluster that --single-node creates.
func (c *Run) parseSingleMember() (pgcluster.Member, error) {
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
