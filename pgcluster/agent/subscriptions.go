package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/orphanguard"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// codeUnsafeSubscription means that a subscription can confirm changes to its publisher that a failover would lose.
const codeUnsafeSubscription finding.Code = "XPD-D088"

// synchronousSubscriptions is the setting that, if off, keeps xpd from changing subscriptions.
const synchronousSubscriptions = "xpd.synchronous_subscriptions"

// subscriptionCheck keeps subscriptions from confirming changes to their publishers before a standby has the changes. A publisher
// never sends a confirmed change again. See docs/internals/decisions/subscriptions.md.
type subscriptionCheck struct {
	guardCommand []string // empty if the orphan guard is disabled
	guardLock    string
	state        *stateFile
	publisher    *publisher
	dialer       *dialer
	userSettings *pgconf.UserSettings
	postmaster   *postmaster.Postmaster
	log          *slog.Logger
}

// subscription is a row of subscriptionsSQL. Commit is the subscription's own value of synchronous_commit.
type subscription struct {
	Database, Name, Commit string
	MayHaveGap             bool // the subscription is disabled, and has the mark that gapMarkPrefix describes
}

func (s subscription) String() string { return fmt.Sprintf("%s (database %s)", s.Name, s.Database) }

const (
	// applicationSubscriptionSQL is a condition that excludes the subscriptions of xpd's major upgrades.
	applicationSubscriptionSQL = `NOT starts_with(subname, '` + rollbackSlotPrefix + `')`

	// subscriptionsSQL lists the subscriptions of all databases.
	subscriptionsSQL = `
SELECT datname::text, subname::text, subsynccommit, NOT subenabled AND '` + gapMarkPrefix + `' || s.oid IN (SELECT roname FROM pg_replication_origin)
FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE ` + applicationSubscriptionSQL + ` ORDER BY 1, 2`
)

func listSubscriptions(ctx context.Context, conn *pgx.Conn) ([]subscription, error) {
	rows, _ := conn.Query(ctx, subscriptionsSQL) // CollectRows returns the error
	subscriptions, err := pgx.CollectRows(rows, pgx.RowToStructByPos[subscription])
	if err != nil {
		return nil, fmt.Errorf("list subscriptions: %w", err)
	}
	return subscriptions, nil
}

// run protects the subscriptions, and reports those that stay at risk. A standby only starts the orphan guard, which is then
// already running after a promotion.
func (c *subscriptionCheck) run(ctx context.Context, conn *pgx.Conn, isPrimary bool) error {
	st := c.state.get()
	isOpen := isPrimary && st.Open != 0 && st.Open == st.Led // the agent writes no WAL before clients may
	subscriptions, err := listSubscriptions(ctx, conn)
	if err != nil {
		return err
	}
	var names []string
	for _, s := range subscriptions {
		names = append(names, s.String())
	}
	c.publisher.publish(func(r *pgcluster.Report) { r.Subscriptions = names })
	var findings []finding.Finding
	if len(subscriptions) > 0 {
		findings, err = checkHold(ctx, conn)
		if err := c.ensureGuard(ctx, conn); err != nil {
			findings = append(findings, finding.WarnAbout([]string{err.Error()}, codeUnsafeSubscription,
				"subscriptions can lose rows if the postmaster is killed, because xpd cannot start the orphan guard",
				"allow xpd to start processes and to open the files in /proc/PID/fd of PostgreSQL's processes")...)
		}
	}
	if isOpen {
		findings = append(findings, finding.WarnAbout(c.makeSynchronous(ctx, subscriptions), codeUnsafeSubscription,
			"a failover can lose rows of these subscriptions, because they confirm changes to the publisher before a standby has them",
			"run ALTER SUBSCRIPTION name SET (synchronous_commit = on); otherwise, compare the tables with the publisher after each failover")...)
	}
	c.publisher.publishFindings(findings, codeUnsafeSubscription)
	return errors.Join(err, c.reportGaps(ctx, conn, subscriptions, isOpen))
}

// ensureGuard starts the orphan guard for the server of conn, unless the guard is running.
func (c *subscriptionCheck) ensureGuard(ctx context.Context, conn *pgx.Conn) error {
	s := c.postmaster.Server()
	if s == nil || len(c.guardCommand) == 0 {
		return nil
	}
	started, err := orphanguard.Ensure(c.guardCommand, orphanguard.Server{Postmaster: s.PID, Backend: int(conn.PgConn().PID()), LockFile: c.guardLock})
	if started {
		c.log.InfoContext(ctx, "started the orphan guard, which protects subscriptions if the postmaster is killed", "postmaster", s.PID)
	}
	return err
}

// makeSynchronous changes synchronous_commit from off, which is PostgreSQL's default for subscriptions, to on. Any other value is
// an operator's choice. It returns a description of each subscription that still does not wait for a standby.
func (c *subscriptionCheck) makeSynchronous(ctx context.Context, subscriptions []subscription) (unsafe []string) {
	isOff := func(value string) bool { return pgcluster.PlainSwitch(value) == "off" }
	mayChange := !isOff(c.userSettings.Wanted()[synchronousSubscriptions])
	for _, s := range subscriptions {
		switch {
		case !pgcluster.WeakCommits(s.Commit):
		case !mayChange || !isOff(s.Commit):
			unsafe = append(unsafe, fmt.Sprintf("%s with synchronous_commit=%s", s, s.Commit))
		default:
			if err := c.alterSubscription(ctx, s); err != nil {
				unsafe = append(unsafe, fmt.Sprintf("%s, which xpd cannot change: %v", s, err))
			}
		}
	}
	return unsafe
}

func (c *subscriptionCheck) alterSubscription(ctx context.Context, s subscription) error {
	return c.dialer.withDatabase(ctx, s.Database, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "SET lock_timeout = '200ms'; ALTER SUBSCRIPTION "+pgx.Identifier{s.Name}.Sanitize()+" SET (synchronous_commit = on)")
		if err == nil {
			c.log.WarnContext(ctx, "set synchronous_commit = on for a subscription, so that a failover loses none of its rows",
				"subscription", s.Name, "database", s.Database)
		}
		return err
	})
}
