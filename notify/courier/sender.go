package courier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/webhook"
	"github.com/xpd-platform/xpd/notify"
)

const (
	maxRetryDelay      = 15 * time.Second // the longest delay between attempts, unless the receiver requests a longer one
	reportFailureAfter = time.Minute      // shorter failures are not reported as findings
)

// sender delivers messages to one receiver, with retries. Senders never block each other.
type sender struct {
	notify.Receiver

	c *Courier

	mu            sync.Mutex
	sent          time.Time // the time of the last successful delivery
	err           error     // the error of the last attempt
	failedAt      time.Time // the start of the current series of failures
	credentialErr error     // why the receiver's credentials are unusable, according to the last Options.Check
	warning       string    // the last result of Options.Warn: a problem with the receiver that does not prevent sending
}

// run delivers the receiver's pending messages in order, or its heartbeats, until ctx ends. It sends only when it is this
// node's turn, and backs off after a failure.
func (sn *sender) run(ctx context.Context) {
	began, self := time.Now(), sn.c.o.Self
	var head string                    // the ID of the next message to send
	var headSince, notBefore time.Time // when that message became the next one, and the earliest time of the next attempt
	// due returns the next message, and whether this node should send it now.
	due := func(round notify.Round) (notify.Entry, bool) {
		now := time.Now()
		if sn.Way == notify.WayHeartbeat {
			return notify.Entry{Message: sn.transientMessage(notify.KindHeartbeat, "alive")}, round.Beats(self, sn.Name, now.Sub(began))
		}
		e, pending := sn.c.currentLedger().Next(sn.Name, now)
		if e.ID != head {
			head, headSince = e.ID, now
		}
		return e, pending && round.Sends(self, sn.Name, now.Sub(headSince), now)
	}
	var pause time.Duration
	poll.Every(ctx, roundInterval, 0, func(ctx context.Context) {
		sn.checkCredentials()
		for !time.Now().Before(notBefore) {
			sn.c.mu.Lock()
			round := sn.c.round
			sn.c.mu.Unlock()
			if _, ok := due(round); !ok {
				return
			}
			round, _ = sn.c.syncWithPeers(ctx) // another node may have just sent the message
			e, ok := due(round)
			if !ok {
				return
			}
			if err := sn.send(ctx, e.Message); err != nil {
				pause = backoff.Next(pause, roundInterval, maxRetryDelay)
				notBefore = time.Now().Add(max(pause, retryAfter(err)))
				return
			}
			if pause = 0; sn.Way == notify.WayHeartbeat {
				notBefore = time.Now().Add(maxRetryDelay) // long enough for the next round to include this heartbeat
				return
			}
			sn.c.updateLedger(func(ledger notify.Ledger) notify.Ledger { return ledger.Delivered(e, sn.Name) })
			sn.c.o.Logger.InfoContext(ctx, "notification sent", "receiver", sn.Name, "subject", e.Subject, "over", e.Over)
		}
	})
}

func retryAfter(err error) time.Duration {
	if refused, ok := errors.AsType[*webhook.RefusedError](err); ok {
		return refused.RetryAfter
	}
	return 0
}

// transientMessage returns a message that is not recorded in the ledger.
func (sn *sender) transientMessage(kind notify.Kind, summary string) notify.Message {
	now := time.Now().UTC()
	return notify.Message{
		ID: fmt.Sprintf("msg_%s_%d", kind, now.UnixNano()), Kind: kind, Severity: finding.SeverityNotice, Subject: string(kind),
		At: now.Truncate(time.Millisecond), Cluster: sn.c.o.Cluster, SeenBy: sn.c.o.Self, Summary: summary,
	}
}

// send makes one delivery attempt and records the outcome for the receiver's status. It logs the first failure of a series.
func (sn *sender) send(ctx context.Context, m notify.Message) error {
	err := sn.c.o.Send(ctx, sn.Receiver, m)
	sn.mu.Lock()
	defer sn.mu.Unlock()
	switch {
	case err == nil:
		sn.sent = time.Now()
	case ctx.Err() != nil:
		return err
	case sn.err == nil:
		sn.failedAt = time.Now()
		sn.c.o.Logger.WarnContext(ctx, "could not deliver a notification to the receiver", "receiver", sn.Name, "error", err)
	}
	sn.err = err
	return err
}

// checkCredentials updates credentialErr and warning, so that missing credentials are noticed before an incident needs them.
func (sn *sender) checkCredentials() {
	err, warning := sn.c.o.Check(sn.Receiver), sn.findWarning()
	sn.mu.Lock()
	defer sn.mu.Unlock()
	sn.credentialErr, sn.warning = err, warning
}

// findWarning returns a problem with the receiver that does not prevent sending, such as a signing secret in a nonstandard
// format. It returns "" if there is none.
func (sn *sender) findWarning() string {
	if sn.c.o.Warn == nil {
		return ""
	}
	return sn.c.o.Warn(sn.Receiver)
}

// failureReason returns the reason why the receiver is unreachable, or "". A delivery error counts only if the failures have
// lasted for reportFailureAfter and no other node has delivered the messages.
func (sn *sender) failureReason() string {
	sn.mu.Lock()
	defer sn.mu.Unlock()
	if sn.credentialErr != nil {
		return sn.credentialErr.Error()
	}
	if sn.err != nil && time.Since(sn.failedAt) >= reportFailureAfter && sn.isUndelivered() {
		return sn.err.Error()
	}
	return ""
}

// isUndelivered reports whether the messages that failed on this node are still undelivered, that is, no other node has sent them.
func (sn *sender) isUndelivered() bool {
	sn.c.mu.Lock()
	defer sn.c.mu.Unlock()
	if sn.Way != notify.WayHeartbeat {
		_, pending := sn.c.ledger.Next(sn.Name, time.Now())
		return pending
	}
	for _, s := range sn.c.round {
		for _, r := range s.Receivers {
			if r.Name == sn.Name && r.SentAgo >= 0 && r.SentAgo < 2*notify.HeartbeatEvery {
				return false
			}
		}
	}
	return true
}

// status returns the receiver's delivery status on this node. ledger is the record of sent and pending messages.
func (sn *sender) status(ledger notify.Ledger) notify.Standing {
	s := notify.Standing{Name: sn.Name, Way: sn.Way, About: sn.About, SentAgo: -1}
	for _, e := range ledger.Entries {
		if e.Waits(sn.Name, time.Now()) {
			s.Waiting++
		}
	}
	sn.mu.Lock()
	defer sn.mu.Unlock()
	s.Warning = sn.warning
	if !sn.sent.IsZero() {
		s.SentAgo = time.Since(sn.sent)
	}
	if err := cmp.Or(sn.credentialErr, sn.err); err != nil {
		s.Error = err.Error()
	}
	return s
}
