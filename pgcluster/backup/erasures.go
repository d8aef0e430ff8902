package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/repofile"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// readErasures returns a repository's erasure ledger and the ledger's file.
func (s toolConfig) readErasures(ctx context.Context, repo pgcluster.Repository) (erasure.Ledger, repofile.File, error) {
	secrets, err := s.creds.Get(s.plan.Keys()...)
	if err != nil {
		return erasure.Ledger{}, repofile.File{}, err
	}
	file := repofile.File{Repository: repo, Name: erasure.FileName, Credentials: secrets, Owner: s.owner}
	text, err := file.Read(ctx)
	return erasure.Decode(text), file, err
}

// MergeErasures adds known to the erasure ledger of a repository, and returns the merged ledger. It replaces a damaged ledger.
func (r *Runner) MergeErasures(ctx context.Context, repository int, known erasure.Ledger) (erasure.Ledger, error) {
	b, g := r.currentTool(), r.Goal()
	if b == nil || g.Plan == nil || repository > min(len(b.plan.Repositories), len(g.Plan.Repositories)) ||
		b.plan.Repositories[repository-1] != g.Plan.Repositories[repository-1] { // The tool may still have the previous plan.
		return erasure.Ledger{}, errNoRepository
	}
	stored, file, err := b.readErasures(ctx, b.plan.Repositories[repository-1])
	if err != nil && !errors.Is(err, repofile.ErrDamaged) {
		return erasure.Ledger{}, err
	}
	missing, news := known.Without(stored), stored.Without(known)
	if missing.IsEmpty() && news.IsEmpty() {
		return stored, nil
	}
	// The check proves that the repository is mounted, belongs to this cluster, and has this host's passphrase.
	if _, err := checkRepository(ctx, b, repository, g, false); err != nil && !errors.Is(err, errNotUpgraded) {
		return erasure.Ledger{}, err
	}
	if missing.IsEmpty() {
		return stored, nil
	}
	stored.Merge(missing)
	return stored, file.Write(ctx, stored.Encode())
}

// collectErasures merges the erasure ledgers of all repositories. Only the repository that is being restored must be readable,
// because the other repository may have been lost together with the hosts.
func (r Rescue) collectErasures(ctx context.Context, config toolConfig) (all erasure.Ledger, err error) {
	for i, repo := range r.Plan.Repositories {
		l, _, err := config.readErasures(ctx, repo)
		if err != nil && i+1 == r.Repository {
			return all, fmt.Errorf("cannot read the erasure ledger in %s: %w. To restore without that ledger, which can bring back erased users, "+
				"move the file %q out of the repository", repo, err, erasure.FileName)
		}
		if err != nil {
			r.Progress(fmt.Sprintf("warning: skipping the erasure ledger in %s: %v", repo, err))
		}
		all.Merge(l)
	}
	return all, nil
}

// storeErasures writes the ledger of a new node. A restore runs as root, but the daemon may run as PostgreSQL's user.
func storeErasures(owner userfs.Owner, nodeDir string, l erasure.Ledger) error {
	if !owner.MayWrite(nodeDir) {
		owner = userfs.Owner{}
	}
	return owner.Run(func() error { return erasure.NewFile(nodeDir).Merge(l) })
}
