package client

import (
	"sync/atomic"
	"time"
)

// maxClockSkew is the difference from the nodes' clock up to which times are sent uncorrected. A correction is only as
// exact as the network's delay, so it would disturb the times of a host whose clock is right.
const maxClockSkew = 2 * time.Second

// clockCheck compares this host's clock with the times in the nodes' responses. It only decides whether requests need
// sent_at. The node computes the correction, so a proxy with a wrong clock does no harm.
type clockCheck struct {
	attempted atomic.Bool // a server has responded, so another request would reveal nothing new
	byDate    atomic.Bool // the Date header of the latest successful response showed a skew
	byLease   atomic.Bool // the latest lease grant showed a skew
}

func (k *clockCheck) isSkewed() bool { return k.byDate.Load() || k.byLease.Load() }

// showsSkew reports whether a server's time, which was rounded down to precision, lies too far outside the time from sent
// until now.
func showsSkew(server time.Time, precision time.Duration, sent time.Time) bool {
	return server.Add(precision+maxClockSkew).Before(sent) || server.Add(-maxClockSkew).After(time.Now())
}

// withSentAt returns a copy of a non-empty JSON object, with the current time as sent_at.
func withSentAt(object []byte) []byte {
	end := len(object) - 1
	body := append(object[:end:end], `,"sent_at":"`...)
	return append(time.Now().UTC().AppendFormat(body, time.RFC3339Nano), `"}`...)
}
