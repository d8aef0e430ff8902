package recovery

import (
	"context"
	"regexp"
	"slices"
)

// The extension pg_cron can be created only in the database that cron.database_name names. It is therefore left out of the
// staging database, and is restored once the database has its final name.

// setCronAside excludes pg_cron from the source's later dumps. It returns an archive with the extension, its privileges and
// its jobs, or nil if the database does not have the extension.
func (r *Restorer) setCronAside(ctx context.Context, from *source) ([]byte, error) {
	extensions, err := queryValues[string](ctx, from.conn, "SELECT extname::text FROM pg_extension")
	if err != nil || !slices.Contains(extensions, "pg_cron") {
		return nil, err
	}
	archive, err := collectOutput(r.dumpCommand(ctx, from, "--extension=pg_cron", "--schema=cron", "--exclude-table-data=cron.job_run_details"))
	for _, name := range extensions { // pg_dump has no option to exclude an extension before version 17.
		if name != "pg_cron" {
			from.dumpArgs = append(from.dumpArgs, "--extension="+quoteName(name))
		}
	}
	return archive, err
}

// cronOwnEntry matches the entries that some versions of pg_dump include although CREATE EXTENSION creates their objects.
var cronOwnEntry = regexp.MustCompile(`^\d+; \d+ \d+ (SCHEMA|POLICY|ROW SECURITY) `)

// restoreCron restores the archive from setCronAside. It continues if ctx ends, because the database is already in use.
func (r *Restorer) restoreCron(ctx context.Context, archive []byte, database string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	r.progress("restoring the jobs of pg_cron")
	list, err := r.readArchive(ctx, archive, "--list")
	if err != nil {
		return err
	}
	entries := slices.DeleteFunc(anyEntry.FindAllString(list, -1), cronOwnEntry.MatchString)
	return restoreEntries(r.restoreCommand(ctx, database, "--single-transaction"), archive, entries, func(string) {})
}
