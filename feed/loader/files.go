package loader

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/source"
	"github.com/xpd-platform/xpd/internal/words"
)

// file is a row of feed_file.
type file struct {
	Name, Stamp string
	Modified    time.Time
	Sum         string
	Load        uuid.UUID
	Reading     string
	Began       time.Time
	Parts       int
	State       string
	Counts      client.FeedCounts
	Remarks     []string
}

const fileColumns = `name, stamp, modified, sum, load, reading, began, parts, state, counts, remarks`

func (f file) settled() bool { return f.State == "loaded" || f.State == "skipped" }

// unsettledOf returns what is known of each that has to be looked at, which may be nothing.
func (r *run) unsettledOf(ctx context.Context, listed []source.File) (map[string]file, error) {
	names, stamps := make([]string, len(listed)), make([]string, len(listed))
	for i, f := range listed {
		names[i], stamps[i] = f.Name, f.Stamp
	}
	rows, err := collect[struct {
		Name  string
		Known *file
	}](ctx, r.o.Store.DB, `
		SELECT listed.name, to_jsonb(f)
		FROM unnest($2::text[], $3::text[]) listed (name, stamp) LEFT JOIN feed_file f ON f.feed = $1 AND f.name = listed.name
		WHERE (f.state IN ('loaded', 'skipped') AND f.stamp = listed.stamp AND f.stamp <> '') IS NOT TRUE`, r.id, names, stamps)
	all := make(map[string]file, len(rows))
	for _, row := range rows {
		if all[row.Name] = (file{}); row.Known != nil {
			all[row.Name] = *row.Known
		}
	}
	return all, err
}

// load stores a file, or what is left of it, unless it has only been touched.
func (r *run) load(ctx context.Context, from Source, listed source.File, was file) error {
	f := file{
		Name: listed.Name, Stamp: listed.Stamp, Modified: listed.Modified, Load: uuid.New(), Began: r.o.Store.Now(), State: "refused",
		Reading: fmt.Sprintf("%x %d", sha256.Sum256([]byte(r.Text)), r.o.PartLines),
	}
	copied, err := from.Fetch(ctx, listed)
	if err != nil && (errors.Is(err, source.ErrMoving) || was.State == "loading" || listed.Stamp == "") {
		return err
	} else if err != nil {
		return r.refuse(ctx, f, was, nil, err) // so that it can be skipped
	}
	defer copied.Close()
	f.Sum = copied.Sum()
	if was.Sum == f.Sum && was.settled() {
		return r.change(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
			_, err := tx.Exec(ctx, `UPDATE feed_file SET stamp = $4, modified = $5 WHERE feed = $1 AND name = $2 AND sum = $3`, r.id, f.Name, f.Sum, f.Stamp, f.Modified)
			return err
		})
	}
	if renamed, err := r.rename(ctx, f, was); renamed || err != nil {
		return err
	}
	goesOn := was.Sum == f.Sum && was.Reading == f.Reading && was.State == "loading"
	if goesOn {
		f = was
	}
	plan, err := r.converter.Survey(ctx, r.converter.File(f.Name, f.Modified, copied.Pages), f.Began)
	switch {
	case err != nil:
		return r.refuse(ctx, f, was, nil, err)
	case r.tooMany(plan.Rejected, plan):
		return r.refuse(ctx, f, was, plan, r.stop(plan.Rejected, plan, plan.Sample, "so nothing of it is loaded"))
	case plan.Lines == 0 && r.From.Uses("since"):
		return nil
	case !goesOn:
		f.State, f.Remarks = "loading", slices.Concat(copied.Remarks, plan.Remarks, r.outOfOrder(f))
		if err := r.begin(ctx, f, was, nil); err != nil {
			return err
		}
	}
	return r.storeAll(ctx, f, plan, r.again || was.Stamp+was.Sum == "" && was.State == "loaded")
}

// rename follows a file that has only got another name, and returns false for any other.
func (r *run) rename(ctx context.Context, f, was file) (bool, error) {
	if was.Name != "" || f.Stamp == "" {
		return false, nil
	}
	alike, err := collect[struct{ Name string }](ctx, r.o.Store.DB,
		`SELECT name FROM feed_file WHERE feed = $1 AND sum = $2 AND stamp = $3 AND modified = $4 AND state = 'loaded'`, r.id, f.Sum, f.Stamp, f.Modified)
	for _, old := range alike {
		if _, there := r.listed[old.Name]; there {
			continue
		}
		return true, r.change(ctx, func(ctx context.Context, tx pgx.Tx, _ *state) error {
			var b pgx.Batch
			b.Queue(`UPDATE feed_file SET name = $3 WHERE feed = $1 AND name = $2`, r.id, old.Name, f.Name)
			b.Queue(`UPDATE feed_reject SET file = $3 WHERE feed = $1 AND file = $2`, r.id, old.Name, f.Name)
			if err := tx.SendBatch(ctx, &b).Close(); err != nil || !r.replaces() {
				return err
			}
			return r.table().rename(ctx, tx, old.Name, f.Name)
		})
	}
	return false, err
}

// outOfOrder remarks on a file whose rows may replace newer ones.
func (r *run) outOfOrder(f file) []string {
	for name, loaded := range r.listed {
		if loaded && name > f.Name && (r.To.Overwrites() || r.To.Events != nil && r.To.Events.SumLines) {
			return []string{"it comes after files with later names, and what it says replaces what they did"}
		}
	}
	return nil
}

func (r *run) tooMany(rejected int64, plan *convert.Plan) bool {
	return float64(rejected) > float64(*r.MaxRejects)*float64(plan.Lines)*(1+1e-9)
}

func (r *run) stop(rejected int64, plan *convert.Plan, first []convert.Reject, then string) error {
	text := fmt.Sprintf("%s of %s are rejected, more than max_rejects (%g%%), %s",
		words.Count(rejected), words.Counted(plan.Lines, "line"), float32(100**r.MaxRejects), then)
	if len(first) > 0 {
		text += fmt.Sprintf("; line %d: %s", first[0].No, first[0].Reason)
	}
	return stopError{errors.New(text)}
}

// refuse registers a file of which nothing is loaded, with the first of its rejects, and returns why.
func (r *run) refuse(ctx context.Context, f, was file, plan *convert.Plan, why error) error {
	if ctx.Err() != nil {
		return why
	}
	var sample []convert.Reject
	if f.State, f.Parts = "refused", 0; plan != nil {
		f.Counts, f.Remarks, sample = client.FeedCounts{Lines: plan.Lines, Rejected: plan.Rejected}, plan.Remarks, plan.Sample
	}
	if err := r.begin(ctx, f, was, sample); err != nil {
		return err
	}
	return why
}

const beginSQL = `
INSERT INTO feed_file (feed, ` + fileColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0, $9, $10, $11)
ON CONFLICT (feed, name) DO UPDATE
SET (stamp, modified, sum, load, reading, began, parts, state, counts, remarks) = ($3, $4, $5, $6, $7, $8, 0, $9, $10, $11)
WHERE feed_file.load IN ($6, $12)`

// begin registers a file in the place of what was known of it, unless another has done that meanwhile.
func (r *run) begin(ctx context.Context, f, was file, sample []convert.Reject) error {
	return r.change(ctx, func(ctx context.Context, tx pgx.Tx, st *state) error {
		tag, err := tx.Exec(ctx, beginSQL, r.id, f.Name, f.Stamp, f.Modified, f.Sum, f.Load, f.Reading, f.Began, f.State, f.Counts, cleanAll(f.Remarks), was.Load)
		if err != nil {
			return fmt.Errorf("register it: %w", err)
		} else if tag.RowsAffected() == 0 || st.Running == nil {
			return errOvertaken
		}
		st.Running.File = f.Name
		const forget = `DELETE FROM feed_reject WHERE feed = $1 AND file = $2 AND (sum = '' OR $3 = 'loading' AND (sum = $4 OR $5))`
		if _, err := tx.Exec(ctx, forget, r.id, f.Name, f.State, f.Sum, r.replaces()); err != nil {
			return err
		}
		unloaded := f
		unloaded.Sum = ""
		return keepRejects(ctx, tx, r.id, unloaded, sample)
	})
}

// storeAll makes each part while the one before is being stored.
func (r *run) storeAll(ctx context.Context, f file, plan *convert.Plan, again bool) error {
	stored := make(chan error, 1)
	stored <- nil
	err := plan.Parts(ctx, r.o.PartLines, f.Parts, func(no int, part *convert.Part, last bool) error {
		if err := <-stored; err != nil {
			stored <- nil
			return err
		}
		go func() { stored <- r.store(ctx, part, again, registration{r, f, plan, no, part, last}.around) }()
		return nil
	})
	if failed := <-stored; failed != nil {
		return failed
	}
	return err
}

// registration is that of one part.
type registration struct {
	run  *run
	file file
	plan *convert.Plan
	no   int
	part *convert.Part
	last bool
}

func (g registration) around(ctx context.Context, tx pgx.Tx, st *state, store func() (experiment.ImportResult, error)) error {
	r, f := g.run, g.file
	err := tx.QueryRow(ctx, `SELECT parts, counts FROM feed_file WHERE feed = $1 AND name = $2 AND load = $3`, r.id, f.Name, f.Load).Scan(&f.Parts, &f.Counts)
	switch {
	case errors.Is(err, pgx.ErrNoRows), err == nil && f.Parts < g.no:
		return errOvertaken
	case err != nil, f.Parts > g.no:
		return err
	case r.replaces() && f.Sum != fmt.Sprintf("%x", sha256.Sum256(nil)): // not a byte is what a failed export leaves
		if err := r.table().clear(ctx, tx, f.Name, g.part, g.last); err != nil {
			return err
		}
	}
	counts, rejects, err := account(g.part, store)
	if err != nil {
		return err
	}
	if before := f.Counts.Rejected; !r.tooMany(before, g.plan) && r.tooMany(before+counts.Rejected, g.plan) { // by what only the database knows
		st.Stopped = clean(f.Name + ": " + r.stop(before+counts.Rejected, g.plan, rejects[len(rejects)-1:], "and the lines before are loaded").Error())
	}
	if err := keepRejects(ctx, tx, r.id, f, rejects[:min(int64(len(rejects)), max(0, keptRejects-f.Counts.Rejected))]); err != nil {
		return err
	}
	add(&f.Counts, counts)
	if st.count(counts, r.o.Store.Now()); g.last {
		f.State = "loaded"
		st.Running.Files++
	}
	_, err = tx.Exec(ctx, `UPDATE feed_file SET parts = parts + 1, counts = $3, state = $4 WHERE feed = $1 AND name = $2`, r.id, f.Name, f.Counts, f.State)
	return err
}

// account stores a part, and returns what has become of its lines.
func account(part *convert.Part, store func() (experiment.ImportResult, error)) (client.FeedCounts, []convert.Reject, error) {
	result, err := store()
	rejects := slices.Clone(part.Rejects)
	for _, r := range result.Rejected {
		rejects = append(rejects, convert.Reject{Line: part.From[r.Row], Reason: r.Reason})
	}
	return client.FeedCounts{Lines: part.Lines, Rows: int64(result.Inserted), Present: int64(result.Present), Rejected: int64(len(rejects)), Corrected: part.Corrected}, rejects, err
}
