package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/internal/restoreflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// Restore seeds a new cluster from a backup, for disaster recovery after the loss of all hosts or for a drill.
type Restore struct {
	Kit string `required:"" type:"existingfile" placeholder:"FILE" help:"Recovery bundle written by pgctl backup kit."`
	restoreflags.Flags

	Successor bool `xor:"who" help:"Take over the old cluster's backup repositories. Use this flag only if the old cluster is permanently gone. If its standby site has survived, promote that site instead."`
	Copy      bool `xor:"who" help:"Never write to the old cluster's backup repositories. Use this flag if the old cluster may still run, as in a drill."`

	Dir    string `default:"/var/lib/xpd" env:"XPD_DIR" type:"path" placeholder:"DIR" help:"Data directory of this node, which must never have run."`
	PGData string `name:"pg-data" env:"XPD_PG_DATA" type:"path" placeholder:"DIR" help:"PostgreSQL data directory, if you also pass --pg-data to xpd run."`
	JSON   bool   `help:"Print the result as JSON."`
}

// Run restores the data directory from which the new cluster starts.
func (c *Restore) Run(ctx context.Context, s command.Streams) error {
	if !c.Successor && !c.Copy {
		return errors.New("specify the new cluster's role: --successor if the old cluster is permanently gone, or --copy if the old cluster may still run")
	}
	target, err := c.Target(time.Local)
	if err != nil {
		return err
	}
	// The kit is the recovery bundle, which holds the backup configuration (plan) and its credentials (keys).
	plan, keys, err := backup.ReadKit(c.Kit)
	if err != nil {
		return err
	}
	// Rescue sets up a restore that needs no running cluster, and Found restores the data directory of the new cluster's first node.
	result, err := c.Rescue(plan, keys, target, s.Err).Found(ctx, c.Dir, c.PGData, c.Successor)
	if err != nil {
		err = cmp.Or(ctx.Err(), err)
		return fmt.Errorf("%w\nThe failed restore left no files behind. You can run the same command again", err)
	}
	if standby := result.Heritage.StandbySite; standby != "" && c.Successor {
		fmt.Fprintf(s.Err, "WARNING: the old cluster had a standby site, which may have newer data than the backups:\n  %s\n"+
			"If that site has survived, run pgctl site promote there instead, and delete the restored data without starting xpd here.\n", standby)
	}
	if c.JSON {
		return output.JSON(s.Out, result)
	}
	fmt.Fprint(s.Out, result.Reached())
	if result.Erasures > 0 {
		fmt.Fprintf(s.Out, "The erasure ledger has %s. xpd applies the ledger before it serves any data.\n", words.CountNoun(result.Erasures, "record"))
	} else {
		fmt.Fprintln(s.Out, "The repository records no erased users.")
	}
	fmt.Fprintf(s.Out, "The old cluster had these members:\n  %s\n", result.Heritage.Members)
	fmt.Fprintf(s.Out, "Now start xpd on every host, as for a new cluster. The node names and addresses can differ from the old ones.\n"+
		"The other hosts copy the data from this host, and the new cluster uses the old cluster's settings.\n"+
		"The new cluster accepts only the tokens in its token file. Create the other tokens and the roles of console users again.\n"+
		"Share links that were revoked after the target work again.\n")
	return nil
}
