package shopmodel

import "cmp"

// isKnownLate reports whether the order is in the history of an exposure, but its first version is dated after the end of that
// history and has arrived after the exposure.
func (o Order) isKnownLate(x Exposure, scope Scope) bool {
	if len(o.Versions) == 0 {
		return false
	}
	v, end := o.Versions[0], x.At.Add(-max(scope.Tolerance, day))
	isInHistory := v.Buyer == x.User && v.PlacedAt.Before(end) && !v.PlacedAt.Before(x.At.Add(-historyPeriod)) && !v.PlacedAt.Before(scope.HistorySince)
	return isInHistory && v.DatedAt.After(end) && v.ArrivedAt.After(x.At) && scope.hasHappened(v.ArrivedAt)
}

// resolve returns the order as one purchase of a person, followed by the order's refunds in other currencies. The result is empty
// if the order does not count.
func (o Order) resolve(version Version, scope Scope) []Event {
	if version.Status != Paid || !scope.includes(version.PlacedAt) {
		return nil
	}
	net := Event{At: version.PlacedAt, User: version.Buyer, Type: Purchase, Properties: version.Properties, Amounts: version.Amounts, ordered: version.Amounts}
	net.corrected, net.Value = version.Corrected, version.Value
	var foreign []Event
	for _, r := range o.Refunds {
		if !scope.hasHappened(r.At) || !scope.includes(r.At) {
			continue
		}
		if r.Value != nil {
			net.refundedValues = append(net.refundedValues, *r.Value)
		}
		if r.Currency == net.Currency {
			net.Total, net.Discounts = net.Total+r.Total, net.Discounts+r.Discounts
			net.refunded.Total, net.refunded.Discounts = net.Total-version.Total, net.Discounts-version.Discounts
		} else {
			refund := net
			refund.Amounts, refund.refunded, refund.Value, refund.refundedValues = r.Amounts, Amounts{}, nil, nil
			foreign = append(foreign, refund)
		}
	}
	isRepaid := version.Total > version.Discounts && net.Total-net.Discounts <= 0
	if hasRefunds := net.Total < version.Total; hasRefunds && (net.Total <= 0 || isRepaid) {
		return nil
	}
	return append([]Event{net}, foreign...)
}

// versionAtCutOff returns the last version whose time of change is within the cut-off, and the person who has the order in that version.
// The results are zero if there is no such version.
func (o Order) versionAtCutOff(scope Scope, people identities) (last Version, holder string) {
	id, person := "", ""
	for _, v := range o.Versions {
		if !people.isErased(person, v.At) { // The order of an erased buyer no longer changes its buyer.
			id, person = v.Buyer, people.at(v.Buyer, v.At)
		}
		if scope.hasHappened(v.At) && scope.includes(v.ChangedAt) {
			v.Value = cmp.Or(v.Value, last.Value)
			last, holder = v, person
			last.Buyer = id
		}
	}
	return last, holder
}
