package shopmodel

// resolve returns the order as one purchase of a person, or false if the order does not count.
func (o Order) resolve(scope Scope, people identities) (Event, bool) {
	version := o.versionAtCutOff(scope, people)
	if version.Status != Paid || !scope.includes(version.PlacedAt) {
		return Event{}, false
	}
	net, hasRefunds := version.Amounts, false
	for _, r := range o.Refunds {
		if scope.hasHappened(r.At) && scope.includes(r.At) {
			net.Total, net.Discounts, hasRefunds = net.Total+r.Total, net.Discounts+r.Discounts, true
		}
	}
	if hasRefunds && (net.Total <= 0 || net.Total-net.Discounts <= 0) {
		return Event{}, false
	}
	return Event{At: version.PlacedAt, User: version.Buyer, Type: Purchase, Properties: version.Properties, Amounts: net}, true
}

// versionAtCutOff returns the last version whose time of change is within the cut-off, with a person as its buyer. The result is
// zero if there is no such version.
func (o Order) versionAtCutOff(scope Scope, people identities) (last Version) {
	buyer := ""
	for _, v := range o.Versions {
		if !people.isErased(buyer, v.At) { // The order of an erased buyer no longer changes its buyer.
			buyer = people.at(v.Buyer, v.At)
		}
		if scope.hasHappened(v.At) && scope.includes(v.ChangedAt) {
			last = v
			last.Buyer = buyer
		}
	}
	return last
}
