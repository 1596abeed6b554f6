// Package waits names the reasons for which a publish waits, and measures the waits.
//
// Whatever delays a publish reports that to the Account of its connection. A publish that does not
// wait never calls this package. It starts no goroutine, and any lock may be held when calling it.
package waits

// Reason is why a publish waits. The values are sent between nodes and never change.
type Reason uint8

// The reasons. If several apply at once, the first counts. A full buffer comes last, because every
// other wait can cause one.
const (
	None Reason = iota
	Alarm
	NearAlarm
	RateLimit
	LargeMessages
	IncompleteMessages
	DiskBehind
	ConsumersBehind
	InFlight

	reasons
)

// Explanation presents a Reason to operators.
type Explanation struct {
	Name        string // also the label of the metric
	Description string
	Advice      string
}

var explanations = [reasons]Explanation{
	Alarm: {"alarm", "a node has an alarm",
		"Consume or purge messages, or give the node more memory or disk space."},
	NearAlarm: {"near_alarm", "a node is close to an alarm",
		"Add consumers to the queues that grow, or give the node more memory or disk space."},
	RateLimit: {"rate_limit", "a rate limit is reached",
		"Raise max-publish-rate of the user or the vhost, or publish more slowly."},
	LargeMessages: {"large_messages", "large messages wait for memory",
		"Raise --memory, or send fewer large messages at once."},
	IncompleteMessages: {"incomplete_messages", "too many messages are incomplete",
		"Publish large messages on fewer connections at once, or raise --memory."},
	DiskBehind: {"disk_behind", "the disk is behind",
		"Route each message to fewer queues, or use a faster disk."},
	ConsumersBehind: {"consumers_behind", "consumers are behind",
		"Raise the prefetch count of the queue's consumers."},
	InFlight: {"in_flight", "too many publishes are in flight",
		"The client sends faster than the cluster commits. Limit its unconfirmed messages, or check the nodes' disks and network."},
}

// String returns the reason's name, or "" for None.
func (r Reason) String() string { return explanations[r].Name }

// Names returns the names of all reasons.
func Names() (names []string) {
	for r := Alarm; r < reasons; r++ {
		names = append(names, r.String())
	}
	return names
}

// Explain returns the explanation of the reason with the given name. It is empty if there is none.
func Explain(name string) Explanation {
	for _, e := range &explanations {
		if e.Name == name {
			return e
		}
	}
	return Explanation{}
}
