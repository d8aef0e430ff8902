package agent

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

func (s saved) feeds() pgconf.Feeds {
	if s.Feeds == nil {
		return pgconf.Feeds{}
	}
	return *s.Feeds
}

// By JSON, as not every version that decodes on a standby has these columns. A slot that was
// synchronised stays marked so after a promotion.
const feedsSQL = `
SELECT coalesce(bool_or(failover), false), coalesce(bool_or(NOT synced AND pg_is_in_recovery()), false),
	array_agg(name ORDER BY name) FILTER (WHERE synced AND ready AND pg_is_in_recovery())
FROM (
	SELECT slot_name::text AS name, to_jsonb(s) @> '{"failover": true}' AS failover, to_jsonb(s) @> '{"synced": true}' AS synced,
		NOT temporary AND NOT conflicting AND wal_status <> 'lost' AS ready
	FROM pg_replication_slots s WHERE slot_type = 'logical'
) slot`

func readFeeds(ctx context.Context, conn *pgx.Conn, f *pgconf.Feeds) error {
	if err := conn.QueryRow(ctx, feedsSQL).Scan(&f.Failover, &f.Own, &f.Synced); err != nil {
		return fmt.Errorf("look for logical slots: %w", err)
	}
	return nil
}

// serveFeeds gives the server the settings that its logical slots need, and takes them back after the
// last one. A standby that still has one of a primary goes on synchronising: nothing else drops it.
func (k *slotKeeper) serveFeeds(ctx context.Context) error {
	n, r, st := k.choices.Node(), k.publisher.Report(), k.state.get()
	var now pgconf.Feeds
	if n.Version.DecodesOnStandby && n.Decodes() {
		ctx, cancel := context.WithTimeout(ctx, slots.Timeout)
		defer cancel()
		if err := k.local.ask(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error { return readFeeds(ctx, conn, &now) }); err != nil {
			return err
		}
		if st.Settings.Upstream != "" && !now.Failover {
			var theirs pgconf.Feeds
			if err := k.upstream.ask(ctx, k.dialer, st.Settings.Upstream, func(ctx context.Context, conn *pgx.Conn) error { return readFeeds(ctx, conn, &theirs) }); err != nil {
				return err
			}
			now.Failover = theirs.Failover
		}
	}
	for _, m := range n.Members {
		if s, _ := r.Sender(m.ID); now.Failover && st.Settings.Upstream == "" && m.ID != n.ID && !s.Streaming {
			now.Away = append(now.Away, m.ID)
		}
	}
	was := st.feeds()
	if reflect.DeepEqual(now, was) {
		return nil
	}
	if _, err := k.state.save(func(s *saved) { s.Feeds = &now }); err != nil {
		return err
	}
	if now.Failover != was.Failover || now.Own != was.Own || !slices.Equal(now.Away, was.Away) {
		k.conf.renew()
	}
	return nil
}
