// Package lease implements the node lease, which limits how stale a response can be that a node serves from its cached
// knowledge of the primary.
//
// Every node holds a lease for one epoch, which is one term of office of a primary, and renews it several times per
// lease period. The Raft leader grants leases after it has verified its leadership. Without a leader, the primary renews
// its own lease through its synchronous standbys, of which k must confirm each commit. A failover needs standbys to
// pledge, which is a durable promise to reject older epochs. While k standbys have pledged to no higher epoch, too few
// remain to promote another primary. The other nodes then renew from the remainder of the primary's lease.
//
// The lease is measured with CLOCK_BOOTTIME, which keeps running while the host is suspended, and starts before the
// request is sent. Clocks of different hosts are never compared. Write safety depends on the quorum of standbys and not
// on the lease, with one exception: with k = 0 there is no quorum, so writes also require the lease. A failover never
// waits for a lease to expire.
//
// # Why k confirmations are enough
//
// The primary counts confirmations by the rule that its own PostgreSQL applies, because its copy of the cluster state
// may be outdated. Let the applied rule be that k members of the set S confirm a commit, and let a failover need pledges
// from q members of the set R. Package failover maintains k + q > |S ∪ R| at all times, so that the two quorums overlap.
// If k members of S have not pledged, then at most |S ∪ R| - k < q members of R can have pledged.
//
// Pledges only increase, so a standby that has not pledged when it responds had not pledged when the request was sent.
// A pledge by the stopped old primary can replace all other pledges, so the primary checks its own pledge first. A
// forced failover, which accepts data loss, can bypass these guarantees.
//
// The package does not decide which node is primary, and does not lock clients out of PostgreSQL.
package lease
