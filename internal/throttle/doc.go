// Package throttle slows background jobs down while they delay requests or replication.
//
// A job does its work inside [Run], and calls [Yield] between batches. Both functions pause, so that all jobs of a node
// together work for only a share of the time. [Throttle.Adjust] chooses that share once a second, from the latency of
// the requests on all nodes:
//
//   - Without requests, jobs run at full speed.
//   - Seconds in which no job runs give the baseline latency. During a long job, an occasional pause of four
//     seconds renews the baseline.
//   - If more than 1 % of the requests are clearly slower than the baseline's p99, the share halves. Otherwise it grows
//     slowly.
//   - The share never falls below 5 %, and no pause after a batch is longer than two seconds, so every job makes progress.
//
// Pauses alone cannot protect the p99, because every request that coincides with a long batch is slow. Jobs therefore
// also use smaller batches while [IsLimited] returns true.
//
// The throttle travels in the context, because jobs start in many packages. Without a throttle, no function pauses.
package throttle
