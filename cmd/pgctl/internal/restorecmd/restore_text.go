package restorecmd

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/words"
)

// text describes the restore of a database or of tables.
func (o restoreOutcome) text() string {
	var b strings.Builder
	if o.Database != nil {
		writeDatabaseResult(&b, *o.Database, o.DryRun)
	} else {
		writeTableResult(&b, *o.Tables, o.DryRun)
	}
	if o.LastCommit != "" {
		b.WriteString("The last commit in the restored data was at " + o.LastCommit + ".\n")
	}
	if o.Warning != "" {
		writeWarnings(&b, []string{o.Warning})
	}
	if o.DryRun {
		b.WriteString("Nothing was changed.\n")
	}
	return b.String()
}

func writeWarnings(b *strings.Builder, warnings []string) {
	for _, warning := range warnings {
		display.WriteWrapped(b, "  ", "WARNING: %s.", warning)
	}
}

func writeDatabaseResult(b *strings.Builder, r recovery.DatabaseResult, dryRun bool) {
	verb := "Restored"
	if dryRun {
		verb = "Dry run: would restore"
	}
	display.WriteWrapped(b, "  ", "%s database %s (%s, %s).", verb, r.Database, words.CountNoun(r.Tables, "table"), display.FormatBytes(r.Bytes))
	switch kept := (pgx.Identifier{r.KeptAs}).Sanitize(); {
	case r.KeptAs == "":
	case dryRun:
		display.WriteWrapped(b, "  ", "The live database would be kept under a name such as %s.", r.KeptAs)
	default:
		display.WriteWrapped(b, "  ", "The replaced database is kept as %s, and accepts no connections.", r.KeptAs)
		fmt.Fprintf(b, "To read it:\n  ALTER DATABASE %s ALLOW_CONNECTIONS true;\nWhen you no longer need it:\n  DROP DATABASE %[1]s;\n", kept)
	}
	writeWarnings(b, r.Warnings)
}

func writeTableResult(b *strings.Builder, r recovery.TableResult, dryRun bool) {
	if dryRun {
		fmt.Fprintf(b, "Dry run: would make these changes in database %s:\n", r.Database)
	} else {
		fmt.Fprintf(b, "Made these changes in database %s:\n", r.Database)
	}
	rows := [][]string{{"TABLE", "CREATED", "ROWS INSERTED", "ROWS REMOVED"}}
	for _, t := range r.Tables {
		created := "no"
		if t.Created {
			created = "yes"
		}
		rows = append(rows, []string{t.Table, created, words.Count(t.Inserted), words.Count(t.Removed)})
	}
	b.WriteString(output.FormatTable(rows))
	for _, t := range r.Tables {
		if t.Differing > 0 {
			display.WriteWrapped(b, "  ", "%s has %s with a restored row's key, but with other values. Such rows stay unchanged.", t.Table, words.CountNoun(t.Differing, "row"))
		}
		if t.KeptIn != "" && !dryRun {
			display.WriteWrapped(b, "  ", "The rows that were removed from %s are kept in %s.", t.Table, t.KeptIn)
		}
	}
	if len(r.Dependents) > 0 {
		display.WriteWrapped(b, "  ", "The restore includes these dependent objects: %s.", strings.Join(r.Dependents, "; "))
	}
	if r.KeptSchema != "" && !dryRun {
		fmt.Fprintf(b, "When you no longer need the removed rows:\n  DROP SCHEMA %s CASCADE;\n", r.KeptSchema)
	}
	if !r.Checked {
		display.WriteWrapped(b, "  ", "The dry run has not checked constraints, because that would have blocked writes. The restore itself checks them.")
	}
	writeWarnings(b, r.Warnings)
}
