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

// logicalSlotState returns the saved summary of the server's logical replication slots (the field Feeds), or the zero value. In the
// summary, Failover means that the cluster has a failover slot, and Own means that a user has created a slot on this standby.
func (s savedState) logicalSlotState() pgconf.LogicalSlotState {
	if s.Feeds == nil {
		return pgconf.LogicalSlotState{}
	}
	return *s.Feeds
}

// logicalSlotsSQL returns the fields Failover, Own and Synced of a LogicalSlotState. It reads failover and synced through JSON,
// because not every version that decodes on a standby has these columns.
// Own and Synced are computed only during recovery, because a synchronized slot stays marked as synced after a promotion.
const logicalSlotsSQL = `
SELECT coalesce(bool_or(failover), false), coalesce(bool_or(NOT synced AND pg_is_in_recovery()), false),
	array_agg(name ORDER BY name) FILTER (WHERE synced AND ready AND pg_is_in_recovery())
FROM (
	SELECT slot_name::text AS name, to_jsonb(s) @> '{"failover": true}' AS failover, to_jsonb(s) @> '{"synced": true}' AS synced,
		NOT temporary AND NOT conflicting AND wal_status <> 'lost' AS ready
	FROM pg_replication_slots s WHERE slot_type = 'logical'
) slot`

func readLogicalSlots(ctx context.Context, conn *pgx.Conn, f *pgconf.LogicalSlotState) error {
	if err := conn.QueryRow(ctx, logicalSlotsSQL).Scan(&f.Failover, &f.Own, &f.Synced); err != nil {
		return fmt.Errorf("list logical replication slots: %w", err)
	}
	return nil
}

// configureForLogicalSlots enables the settings that the server's logical slots need, and disables them after the last
// slot is gone. A standby that still has a copy of a primary's slot keeps synchronizing, because nothing else would
// drop the copy.
func (k *slotManager) configureForLogicalSlots(ctx context.Context) error {
	n, r, st := k.userSettings.Node(), k.publisher.Report(), k.state.get()
	var current pgconf.LogicalSlotState
	if n.Version.DecodesOnStandby && n.Decodes() {
		ctx, cancel := context.WithTimeout(ctx, slots.Timeout)
		defer cancel()
		if err := k.local.run(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error { return readLogicalSlots(ctx, conn, &current) }); err != nil {
			return err
		}
		if st.Settings.Upstream != "" && !current.Failover {
			var upstreamSlots pgconf.LogicalSlotState
			readUpstream := func(ctx context.Context, conn *pgx.Conn) error { return readLogicalSlots(ctx, conn, &upstreamSlots) }
			if err := k.upstream.run(ctx, k.dialer, st.Settings.Upstream, readUpstream); err != nil {
				return err
			}
			current.Failover = upstreamSlots.Failover
		}
	}
	// On a primary with failover slots, record the members that do not stream.
	for _, m := range n.Members {
		if s, _ := r.Sender(m.ID); current.Failover && st.Settings.Upstream == "" && m.ID != n.ID && !s.Streaming {
			current.Away = append(current.Away, m.ID)
		}
	}
	previous := st.logicalSlotState()
	if reflect.DeepEqual(current, previous) {
		return nil
	}
	if _, err := k.state.save(func(s *savedState) { s.Feeds = &current }); err != nil {
		return err
	}
	if current.Failover != previous.Failover || current.Own != previous.Own || !slices.Equal(current.Away, previous.Away) {
		k.conf.requestRewrite()
	}
	return nil
}
