package client

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// stampClock generates the creation stamps of events. The stamps increase strictly, even if the host's clock is coarse or is set back.
type stampClock struct{ last atomic.Int64 }

func (c *stampClock) next(now time.Time) time.Time {
	for {
		last := c.last.Load()
		if stamp := max(now.UnixMicro(), last+1); c.last.CompareAndSwap(last, stamp) {
			return time.UnixMicro(stamp).UTC()
		}
	}
}

// sendWithStampFallback sends events and returns their results. Nodes and edges of earlier releases reject each event that has a
// creation stamp, so the batch is then sent again without stamps. The next batch has stamps again, because it may reach another node.
func sendWithStampFallback(events []json.RawMessage, send func([]json.RawMessage) ([]EventResult, error)) ([]EventResult, error) {
	results, err := send(events)
	if err != nil || !slices.ContainsFunc(results, isStampRejected) {
		return results, err
	}
	plain := make([]json.RawMessage, len(events))
	for i, e := range events {
		plain[i] = removeStamp(e)
	}
	again, err := send(plain)
	if err != nil {
		return nil, err
	}
	if len(again) != len(results) {
		return nil, fmt.Errorf("the response has %d results for %d events: the server is probably not xpd", len(again), len(results))
	}
	for i, r := range results {
		if isStampRejected(r) {
			results[i] = again[i]
		}
	}
	return results, nil
}

// isStampRejected ignores the reason, whose wording differs between releases.
func isStampRejected(r EventResult) bool {
	return r.Result == EventRejected && strings.HasSuffix(r.Field, "].created_at")
}

func removeStamp(event json.RawMessage) json.RawMessage {
	var fields map[string]json.RawMessage
	if json.Unmarshal(event, &fields) != nil {
		return event // The service reports a damaged entry.
	}
	delete(fields, "created_at")
	text, _ := json.Marshal(fields) // The values are valid JSON.
	return text
}

// encodedEvents is a wire.EventsRequest whose events are already encoded.
type encodedEvents struct {
	Events []json.RawMessage `json:"events"`
}
