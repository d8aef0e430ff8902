package csvimport

import (
	"errors"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ignored"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// validateVersions returns an error if e has a column for the time of change, but cannot identify or date an order.
func (e Events) validateVersions() error {
	switch {
	case e.ChangedAtColumn == "":
	case e.OrderColumn == "" || e.ItemsTotalColumn == "":
		return errors.New("--changed-at-column requires --order-column and --items-total-column, because it dates the versions of an order")
	case e.OccurredAtColumn == "" && e.OccurredAt.IsZero():
		return errors.New("--changed-at-column requires --occurred-at-column or --occurred-at, which gives the time at which an order was placed")
	}
	return nil
}

// readChangeTime makes a purchase a version of its order, if the file has a column for the time of change. An empty cell means the
// time of placing. If the column is the time of placing itself, the line replaces its order's history. A refund and a purchase without an order ID have no versions.
func (p *eventParser) readChangeTime(row tabular.Row, purchase *client.ImportedEvent) (err error) {
	fields := row.Fields
	if p.changedAt.index < 0 {
		return nil
	}
	isEmpty := cells.IsAbsent(tabular.Trim(fields[p.changedAt.index]))
	switch order, _ := experiment.AdmitOrder(purchase.OrderID); {
	case *purchase.ItemsTotal < 0:
		if !isEmpty && p.at.index >= 0 && fields[p.changedAt.index] != fields[p.at.index] {
			p.audit.Add("column "+p.changedAt.name, ignored.Reason{Because: "a refund counts at the time in column " + p.at.name}, "")
		}
	case order != "" && p.changedAt.index == p.at.index:
		purchase.ChangedAt = ordertable.RestatedAt()
	case order != "" && isEmpty:
		purchase.ChangedAt = purchase.OccurredAt
	case order != "":
		purchase.ChangedAt, err = p.changedAt.read(fields, purchase.OccurredAt)
	case !isEmpty && p.changedAt.index != p.at.index:
		p.audit.Add("column "+p.changedAt.name, ignored.Reason{Because: "the purchase has no order ID"}, "")
	}
	if !purchase.ChangedAt.IsZero() {
		purchase.ClearedProperties = p.properties.listCleared(row, purchase.Properties)
		if p.money.discounts >= 0 && purchase.Discounts == nil { // Only a file without the column keeps the stored discounts.
			purchase.Discounts = new(int64)
		}
	}
	return err
}
