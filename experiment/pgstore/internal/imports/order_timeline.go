package imports

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// The writer of versions sees only the events that are in the database. Events that arrive late or return from an archive can therefore lie
// with the wrong buyer. The code in this file derives who had an order at which time, and does no I/O.
//
// Two facts hold for every stored total and copy, even if the writer saw only a part of the order: the total's unit had the order when
// the total took effect, and the order changed hands at the end of a copy. The timeline uses only these facts, so the timeline becomes
// complete in whichever sequence the events return.

// claim is a stored total, as evidence that its unit had the order.
type claim struct {
	storedTotal

	order       string // the stored order ID
	isAnonymous bool
	validUntil  time.Time // zero unless the total is a copy
	at          time.Time // when the unit had the order; set by listClaims
}

func (c claim) isCopy() bool { return !c.validUntil.IsZero() }

// isAnchor reports whether release 0.5 stored the total as its order's first version.
func (c claim) isAnchor(l orderLookup) bool {
	return c.id == ordertable.AnchorID(l.unitType, l.order, c.OccurredAt)
}

// isLaterAnchor reports whether release 0.5 took the total for its order's first version, because the earlier versions were archived.
func (c claim) isLaterAnchor(l orderLookup) bool {
	return c.id == ordertable.LaterAnchorID(ordertable.AnchorID(l.unitType, l.order, c.OccurredAt), c.ReceivedAt)
}

// tenure is a period in which one unit had an order. The first tenure has no start, and the last has no end.
type tenure struct {
	unit         experiment.UnitKey
	order        string
	since, until time.Time
}

// isFromTable reports whether a trigger or a query of release 0.5 has reported the order, so that its totals are versions even
// without the column valid_from.
func (o *storedOrder) isFromTable(l orderLookup) bool {
	return slices.ContainsFunc(o.claims, func(c claim) bool { return !c.CreatedAt.IsZero() }) || o.hasAnchor(l)
}

// hasAnchor reports whether release 0.5 has stored a version of the order.
func (o *storedOrder) hasAnchor(l orderLookup) bool {
	return slices.ContainsFunc(o.claims, func(c claim) bool { return c.isAnchor(l) || c.isLaterAnchor(l) })
}

// redateFirstVersions finds the versions that were stored as if their order were new, while an archive of release 0.5 had the earlier versions.
// These versions apply from their sending. The result lists the changes, which o already has.
func (o *storedOrder) redateFirstVersions(l orderLookup) (changes orderRedatings) {
	for i, c := range o.claims {
		followsAnchor := slices.ContainsFunc(o.claims, func(a claim) bool {
			if !isSameTime(a.OccurredAt, c.OccurredAt) {
				return false
			}
			if c.ValidFrom.IsZero() {
				return a.isLaterAnchor(l) && !sequenceTime(c.storedTotal).Before(sequenceTime(a.storedTotal))
			}
			return isSameTime(c.ValidFrom, c.OccurredAt) && a.isAnchor(l) && sequenceTime(a.storedTotal).Before(sequenceTime(c.storedTotal))
		})
		if followsAnchor {
			o.claims[i].ValidFrom = sequenceTime(c.storedTotal)
			changes.add(c.id, c.CreatedAt, o.claims[i].ValidFrom)
		}
	}
	return changes
}

// listClaims returns the claims by their time. It omits the plain rows of files, whose order IDs need not be unique, and the plain totals
// that arrived after a move, which come from the events API. It also omits the plain totals that follow a version, because only the table
// can then change the buyer. The versions of release 0.5 look like plain totals, and stay.
func (o *storedOrder) listClaims(l orderLookup) (claims []claim) {
	isFromTable, hasAnchor := o.isFromTable(l), o.hasAnchor(l)
	var latestOwn time.Time // the latest time among the totals that have not followed their order to another buyer
	var followsVersion bool
	for _, c := range o.claims {
		sentAt := sequenceTime(c.storedTotal)
		followsMove := !o.movedAt.IsZero() && c.ReceivedAt.After(o.movedAt)
		isVersion := ordertable.IsFromTable(c.id)
		if c.ValidFrom.IsZero() && !c.isCopy() && (!isFromTable || followsMove) || followsVersion && !isVersion && !hasAnchor {
			continue
		}
		followsVersion = followsVersion || isVersion
		if c.at = c.ValidFrom; c.at.IsZero() || c.at.Equal(c.OccurredAt) && c.at.After(sentAt) {
			c.at = sentAt
		}
		isOwn := !c.at.After(sentAt)
		if isOwn {
			c.at = latestOf(c.at, latestOwn) // The last version names the buyer, even if its time of change is wrong.
		}
		if c.isCopy() && !c.at.Before(c.validUntil) {
			c.at = c.validUntil.Add(-time.Microsecond)
		}
		if isOwn {
			latestOwn = latestOf(latestOwn, c.at)
		}
		claims = append(claims, c)
	}
	slices.SortStableFunc(claims, func(a, b claim) int { return a.at.Compare(b.at) })
	return claims
}

// listTimelines returns the tenures of each order with the ID that has had several tenures. Normally an ID belongs to one order.
func (o *storedOrder) listTimelines(l orderLookup) (timelines [][]tenure) {
	var orders [][]claim
	for _, c := range o.listClaims(l) {
		i := slices.IndexFunc(orders, func(earlier []claim) bool {
			return slices.ContainsFunc(earlier, func(e claim) bool { return e.unit == c.unit })
		})
		if i < 0 {
			i = slices.IndexFunc(orders, func(earlier []claim) bool { return c.continues(earlier, l, len(orders) == 1) })
		}
		if i < 0 {
			i, orders = len(orders), append(orders, nil)
		}
		orders[i] = append(orders[i], c)
	}
	for _, claims := range orders {
		// If the last tenure has an end, the current buyer's events are still archived.
		if tenures := listTenures(claims); len(tenures) > 1 && tenures[len(tenures)-1].until.IsZero() {
			timelines = append(timelines, tenures)
		}
	}
	return timelines
}

// continues reports whether a unit's first claim belongs to the order of the earlier claims, and not to another order with the same ID.
// isOnlyOrder is true if the ID has no other order so far.
func (c claim) continues(earlier []claim, l orderLookup, isOnlyOrder bool) bool {
	isChange := !c.ValidFrom.IsZero() && !c.ValidFrom.Equal(c.OccurredAt)
	isFromQuery := !c.ValidFrom.IsZero() && c.CreatedAt.IsZero()
	if slices.ContainsFunc(earlier, func(e claim) bool { return e.isAnonymous && !e.isCopy() }) {
		return false // An anonymous order gets no new buyer.
	}
	return isOnlyOrder && isChange || slices.ContainsFunc(earlier, func(e claim) bool {
		isOtherLoad := c.ReceivedAt.Sub(e.ReceivedAt).Abs() > sameBatchWithin
		hasSamePlacing := isSameTime(e.OccurredAt, c.OccurredAt)
		// An archive of release 0.5 does not list its orders, so a query's later version looks like a first version.
		followsArchive := isOnlyOrder && isFromQuery && e.isAnchor(l) && c.ReceivedAt.After(e.ReceivedAt)
		return e.validUntil.Equal(c.at) || isOtherLoad && (hasSamePlacing || followsArchive)
	})
}

// listTenures returns the tenures of one order, whose claims are sorted by time. An erasure can leave a gap between two tenures.
func listTenures(claims []claim) (tenures []tenure) {
	var ends []time.Time
	for _, c := range claims {
		if c.isCopy() {
			ends = append(ends, c.validUntil)
		}
	}
	slices.SortFunc(ends, time.Time.Compare)
	current := &tenure{unit: claims[0].unit, order: claims[0].order}
	endAt := func(at time.Time) {
		if current != nil && current.since.Before(at) {
			current.until = at
			tenures = append(tenures, *current)
		}
		current = nil
	}
	for _, c := range claims {
		for ; len(ends) > 0 && !ends[0].After(c.at); ends = ends[1:] {
			endAt(ends[0])
		}
		if current == nil || current.unit != c.unit {
			endAt(c.at)
			current = &tenure{unit: c.unit, order: c.order, since: c.at}
		}
	}
	if len(ends) > 0 {
		endAt(ends[0])
		return tenures
	}
	return append(tenures, *current)
}
