package shopmodel

// resolve returns the order as one purchase of a person, followed by the order's refunds in other currencies. The result is empty
// if the order does not count.
func (o Order) resolve(version Version, scope Scope) []Event {
	if version.Status != Paid || !scope.includes(version.PlacedAt) {
		return nil
	}
	net := Event{At: version.PlacedAt, User: version.Buyer, Type: Purchase, Properties: version.Properties, Amounts: version.Amounts, ordered: version.Amounts}
	var foreign []Event
	for _, r := range o.Refunds {
		switch {
		case !scope.hasHappened(r.At) || !scope.includes(r.At):
		case r.Currency == net.Currency:
			net.Total, net.Discounts = net.Total+r.Total, net.Discounts+r.Discounts
			net.refunded.Total, net.refunded.Discounts = net.Total-version.Total, net.Discounts-version.Discounts
		default:
			refund := net
			refund.Amounts, refund.refunded = r.Amounts, Amounts{}
			foreign = append(foreign, refund)
		}
	}
	if hasRefunds := net.Total < version.Total; hasRefunds && (net.Total <= 0 || net.Total-net.Discounts <= 0) {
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
			last, holder = v, person
			last.Buyer = id
		}
	}
	return last, holder
}
