// Package flow applies backpressure to publishers.
//
// A Controller compares the node's memory and disk usage with its watermarks. Near a watermark, its
// Pacer throttles the publishers that make queues grow. Above one, it raises an alarm that blocks
// all publishes. Followers report their state to the leader, which acts on the worst among the
// voters. RateLimiter enforces the max-publish-rate of users and vhosts independently of that.
// Nothing in this package delays consumers or drops messages.
//
// The owner runs Controller.WatchWatermarks and Controller.ReportAlarms on a goroutine each. No
// other lock is taken while one of this package is held.
package flow
