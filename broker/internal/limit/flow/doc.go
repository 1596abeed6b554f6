// Package flow applies backpressure to publishers.
//
// A Controller compares the node's memory and disk usage with its watermarks. Near a watermark, its
// Pacer throttles the publishers that make queues grow. Above one, it raises an alarm that blocks
// all publishes. Followers report their state to the leader, which acts on the worst among the
// voters. A node leaves out its disk while the cluster can do without it (cluster.DiskSpace).
// RateLimiter enforces the max-publish-rate of users and vhosts independently of that.
// Nothing in this package delays consumers or drops messages.
//
// Together, the throttled publishers may send this many bytes per second:
//
//	headroom / 2 s + 2 × reclaim rate × headroom / throttling range
//
// The reclaim rate is the ingress minus the growth of memory, smoothed over 2 s. Without that term,
// a backlog that spills to disk would be throttled while the disk is idle. With it, publishers
// converge on the disk's speed at about half the range. The disk's watermark has no such term. A
// disk that stops suddenly takes about 2 s to notice, so publishers may reach the watermark and
// block.
//
// The owner runs Controller.WatchWatermarks and Controller.ReportAlarms on a goroutine each. No
// other lock is taken while one of this package is held.
package flow
