package agent

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// A publisher never sends a confirmed transaction again. A new primary that may lack acknowledged commits therefore holds back the
// workers of all subscriptions, disables the subscriptions, and marks them. See docs/internals/decisions/subscriptions.md.

// codeSubscriptionGap means that xpd has disabled subscriptions whose rows a promotion or a restore may have lost.
const codeSubscriptionGap finding.Code = "XPD-D119"

const (
	// gapMarkPrefix, followed by a subscription's OID, names the replication origin that marks the subscription. An origin is only a row
	// in a shared catalog, so the mark commits together with the disabling, and reaches the standbys of both sites.
	gapMarkPrefix = "xpd_gap_"

	// disableSubscriptionsSQL also marks the subscriptions that are already disabled, because the lost primary may have enabled them.
	// It updates the catalog, because ALTER SUBSCRIPTION needs a session in each database, which may refuse connections.
	disableSubscriptionsSQL = `
WITH disabled AS (UPDATE pg_subscription SET subenabled = false WHERE subenabled AND ` + applicationSubscriptionSQL + `)
SELECT pg_replication_origin_create('` + gapMarkPrefix + `' || oid) FROM pg_subscription
WHERE ` + applicationSubscriptionSQL + ` AND '` + gapMarkPrefix + `' || oid NOT IN (SELECT roname FROM pg_replication_origin)`

	// dropGapMarksSQL drops the marks of the subscriptions that an operator has enabled or dropped.
	dropGapMarksSQL = `
SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin WHERE starts_with(roname, '` + gapMarkPrefix + `')
	AND roname NOT IN (SELECT '` + gapMarkPrefix + `' || oid FROM pg_subscription WHERE NOT subenabled)`
)

// holdSubscriptions keeps the workers of a running standby from connecting after its promotion. The postmaster signals its
// children only after it has loaded the files, so all workers that it starts afterwards are held.
func (l *leader) holdSubscriptions(ctx context.Context) error {
	if err := l.conf.apply(func(s *settings) { s.HoldSubscriptions = true }); err != nil {
		return err
	}
	return l.work.awaitReload(ctx)
}

// disableHeldSubscriptions disables the subscriptions, if they are held, and then ends the hold. It runs before the barrier, so
// every node that an ordinary failover can promote has the change.
func (l *leader) disableHeldSubscriptions(ctx context.Context) error {
	if !l.state.get().Settings.HoldSubscriptions {
		return nil
	}
	conn, err := l.work.connection(ctx)
	if err != nil {
		return err
	}
	l.publisher.setStep("disabling subscriptions")
	if _, err := conn.Exec(ctx, disableSubscriptionsSQL); err != nil {
		return fmt.Errorf("disable subscriptions: %w", err)
	}
	subscriptions, err := listSubscriptions(ctx, conn)
	if err != nil {
		return err
	}
	if len(subscriptions) > 0 {
		l.log.WarnContext(ctx, "disabled the subscriptions, because this node may lack rows that their publishers will not send again", "subscriptions", subscriptions)
	}
	l.publisher.publishFindings(warnAboutGaps(subscriptions), codeSubscriptionGap)
	return l.conf.apply(func(s *settings) { s.HoldSubscriptions = false })
}

func warnAboutGaps(subscriptions []subscription) []finding.Finding {
	var names []string
	for _, s := range subscriptions {
		if s.MayHaveGap {
			names = append(names, s.String())
		}
	}
	return finding.WarnAbout(names, codeSubscriptionGap,
		"these subscriptions are disabled, because a forced promotion or a restore may have lost rows that the publisher will not send again",
		"drop each subscription, empty its tables and create the subscription again; "+
			"or, if no rows are missing or you have added them, run ALTER SUBSCRIPTION name ENABLE")
}

// reportGaps publishes the marked subscriptions of an open primary, and drops the marks that no longer apply.
func (c *subscriptionCheck) reportGaps(ctx context.Context, conn *pgx.Conn, subscriptions []subscription, isOpen bool) error {
	if c.publisher.Report().Role != pgcluster.RolePrimary {
		c.publisher.publishFindings(nil, codeSubscriptionGap)
	}
	if !isOpen {
		return nil
	}
	c.publisher.publishFindings(warnAboutGaps(subscriptions), codeSubscriptionGap)
	if _, err := conn.Exec(ctx, dropGapMarksSQL); err != nil {
		return fmt.Errorf("drop the marks of resumed subscriptions: %w", err)
	}
	return nil
}

// checkHold returns a finding if the hold would not work on this node.
func checkHold(ctx context.Context, conn *pgx.Conn) ([]finding.Finding, error) {
	names, err := queryStrings(ctx, conn, "SELECT name FROM pg_settings WHERE name = 'dynamic_library_path' AND sourcefile LIKE '%/postgresql.auto.conf'")
	return finding.WarnAbout(names, codeUnsafeSubscription,
		"a subscription could resume over lost rows after a forced promotion of this node, because ALTER SYSTEM overrides a setting that xpd needs",
		"run ALTER SYSTEM RESET dynamic_library_path on the node, and set the value with xpd's flag --pg-setting instead"), err
}
