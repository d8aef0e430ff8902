package csvimport

import (
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport/internal/repeatedhour"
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

// inspectVersion records a line that is a version of its order, if its time of change is a local time that occurs twice.
func (p *eventParser) inspectVersion(fields []string) {
	if p.changedAt.index < 0 || p.changedAt.index == p.at.index || p.changedAt.clock.Zone == nil || p.log.isRefund(fields) {
		return
	}
	column := p.changedAt
	if cells.IsAbsent(tabular.Trim(fields[column.index])) {
		column = p.at
	}
	for _, at := range column.listRepeatedTimes(fields) {
		if total, ok, _ := p.money.parseAmount(fields, p.money.items, p.money.defaultCurrency); ok && total.Negative {
			return
		}
		v := repeatedhour.Version{Order: tabular.Trim(fields[p.money.order]), At: at, IsChange: column == p.changedAt}
		for _, index := range []int{p.index, p.money.items, p.money.discounts, p.money.currency} {
			if index >= 0 {
				v.Content += fields[index] + "\n"
			}
		}
		p.localVersions.Add(v)
	}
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
	if purchase.ChangedAt.Location() == p.changedAt.clock.Zone && p.localVersions.IsUnordered(purchase.OrderID, purchase.ChangedAt) {
		return fmt.Errorf("%s: %s occurs twice in %s, and the order has another version in that hour, so the latest version is unknown: "+
			"add the offset to both times, as in %s",
			p.changedAt.name, purchase.ChangedAt.Format(time.DateTime), purchase.ChangedAt.Location(), purchase.ChangedAt.Format(time.RFC3339))
	}
	if !purchase.ChangedAt.IsZero() {
		purchase.ClearedProperties = p.properties.listCleared(row, purchase.Properties)
		if p.money.discounts >= 0 && purchase.Discounts == nil { // Only a file without the column keeps the stored discounts.
			purchase.Discounts = new(int64)
		}
	}
	return err
}
