package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// maxConcurrentMerges limits the merge requests in flight. The service can store concurrent requests in one commit.
const maxConcurrentMerges = 32

// QueueAlias queues the merge that [Client.Alias] would make, and returns immediately. The merge is as durable as an event. It returns
// the same errors as Record. If from is already merged with another user, the IDs stay separate, and RecorderStats.MergeConflicts counts
// the merge.
//
// Until the service has stored the merge, to is a unit of its own, and can get other treatments than from. Keep requesting
// treatments for from, which is valid after the merge too.
func (r *Recorder) QueueAlias(from, to Unit) error { return r.QueueAliasAt(from, to, time.Now()) }

// QueueAliasAt is like QueueAlias for a sign-in at the given time, or now if at is zero.
func (r *Recorder) QueueAliasAt(from, to Unit, at time.Time) error {
	if err := checkMerge(from, to); err != nil {
		return fmt.Errorf("client: queue a merge: %w", err)
	}
	if at.IsZero() {
		at = time.Now()
	}
	if err := r.enqueue(&r.merges, wire.Alias{From: from, To: to, At: at.UTC()}); err != nil {
		return err
	}
	signal(r.batchReady) // Until the merge is stored, the user can get a second treatment.
	return nil
}

// checkMerge validates a merge locally, with the rules that the service applies.
func checkMerge(from, to Unit) error {
	fromUnit, err := experiment.AdmitUnit(from.Type, from.ID)
	if err != nil {
		return err
	}
	toUnit, err := experiment.AdmitUnit(to.Type, to.ID)
	if err != nil {
		return err
	}
	return experiment.CheckJoin(fromUnit, toUnit)
}

// sendMerges is like sendExposures for merges. It stops before a merge that shares an ID with an earlier merge of the batch, because a
// shared device belongs to the user who signed in first.
func (r *Recorder) sendMerges(ctx context.Context, batch []entry) (int, error) {
	merges := decodeIndependentMerges(batch)
	errs := make([]error, len(merges))
	var wg sync.WaitGroup
	for i, m := range merges {
		wg.Go(func() { errs[i] = r.postMerge(ctx, m) })
	}
	wg.Wait()
	for i, err := range errs {
		switch p, refused := errors.AsType[*Problem](err); {
		case err == nil:
			r.c.forgetTreatments(merges[i].From, merges[i].To)
		case refused && p.Type == ProblemNotJoined:
			r.countMergeConflict(ctx, p)
		case r.isContentRejected(ctx, err):
			r.reportLostMerges(ctx, 1, err)
		default:
			return i, err
		}
	}
	return len(merges), nil
}

// decodeIndependentMerges returns the leading merges of batch that have no ID in common.
func decodeIndependentMerges(batch []entry) []wire.Alias {
	var merges []wire.Alias
	seen := map[Unit]bool{}
	for _, e := range batch {
		var m wire.Alias
		_ = json.Unmarshal(e.text, &m) // the service reports any missing field
		if seen[m.From] || seen[m.To] {
			break
		}
		merges, seen[m.From], seen[m.To] = append(merges, m), true, true
	}
	return merges
}

// postMerge sends one merge. An edge adds the merge to its own spool, instead of waiting for a node.
func (r *Recorder) postMerge(ctx context.Context, m wire.Alias) error {
	ctx, cancel := context.WithTimeout(ctx, recorderTimeout)
	defer cancel()
	var out wire.Alias
	err := r.c.do(ctx, call{method: http.MethodPost, path: "/v1/aliases", prefer: "respond-async", in: m, hedgeable: true, background: true}, &out)
	if p, refused := errors.AsType[*Problem](err); refused && p.Field == "merged_at" && !m.At.IsZero() { // Older nodes and edges reject the field.
		return r.postMerge(ctx, wire.Alias{From: m.From, To: m.To})
	}
	if err == nil && out.From.Type == "" {
		return errors.New("the response does not confirm the merge: the server is probably not xpd")
	}
	return err
}

func (r *Recorder) countMergeConflict(ctx context.Context, cause error) {
	r.mu.Lock()
	r.mergeConflicts++
	total := r.mergeConflicts
	r.mu.Unlock()
	if r.log.allows("merge conflict") {
		r.o.Logger.WarnContext(ctx, "xpd: the IDs of a queued merge stay separate", "conflicts", total, "error", cause)
	}
}

// reportLostMerges counts and logs n dropped merges.
func (r *Recorder) reportLostMerges(ctx context.Context, n int, cause error) {
	if n > 0 {
		r.countLost(n, cause)
		r.o.Logger.ErrorContext(ctx, "xpd: merges were lost", "merges", n, "error", cause)
	}
}
