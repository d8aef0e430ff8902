package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// toleratedSkew is the difference between sent_at and the node's clock below which the client's clock counts as right. The difference
// includes the network delay, which varies between requests, so correcting a right clock would reorder its timestamps.
const toleratedSkew = 2 * time.Second

// delayHeader lets a client help to distinguish a delayed request from a clock that is behind, which look the same to a node. With the
// value "unknown", the node refuses such a request. The client then repeats the request with a new sent_at, and gives the
// milliseconds that the refused request took.
const delayHeader = "Xpd-Delay"

// clockOffset returns the correction to add to a client's timestamps, based on its sent_at value. It returns 0 without
// sent_at.
func clockOffset(r *http.Request, sentAt *string, now time.Time) (time.Duration, error) {
	if sentAt == nil {
		return 0, nil
	}
	at, err := experiment.ParseTime("sent_at", *sentAt)
	if err != nil {
		return 0, err
	}
	offset, delay := now.Sub(at), r.Header.Get(delayHeader)
	if delay == "unknown" && offset >= toleratedSkew {
		return 0, &problem.Problem{
			Kind:  problem.Kind{Slug: "delayed", Title: "The request was delayed, or its sender's clock is behind", Status: http.StatusConflict},
			Field: "sent_at", Detail: "repeat the request with a new sent_at, and set " + delayHeader + " to the milliseconds that this request took",
		}
	}
	milliseconds, _ := strconv.ParseInt(delay, 10, 32) // Any other value means no known delay.
	if -toleratedSkew < offset && offset < toleratedSkew+time.Duration(max(0, milliseconds))*time.Millisecond {
		return 0, nil
	}
	return offset, nil
}

// correctStamp converts a creation stamp to the node's clock. It rounds the offset, so that the requests of one host get the same
// correction despite their varying delays, and their stamps stay in order. No event was created after its arrival.
func correctStamp(stamp time.Time, offset time.Duration, now time.Time) time.Time {
	if stamp = stamp.Add(offset.Round(2 * toleratedSkew)); stamp.After(now) {
		stamp = now
	}
	return stamp.UTC().Truncate(time.Microsecond)
}

// separateEqualStamps moves apart the equal stamps of an order's events, so that the later event in a request counts as created later.
func separateEqualStamps(events []experiment.Event) {
	type tie struct {
		unit  experiment.Unit
		order string
		stamp int64
	}
	delays := map[tie]time.Duration{}
	for i, e := range events {
		if e.Order != "" && !e.CreatedAt.IsZero() {
			key := tie{e.Unit, e.Order, e.CreatedAt.UnixMicro()}
			events[i].CreatedAt = e.CreatedAt.Add(delays[key])
			delays[key] += time.Microsecond
		}
	}
}
