package broker

import "context"

// Watermarks are the memory and disk limits at which a node blocks publishes. Consumers are never
// blocked. Near a watermark, publishers that make queues grow are throttled first. A nil function
// or a zero limit disables the respective watermark.
type Watermarks struct {
	MemoryUsed func() uint64 // bytes
	MaxMemory  uint64
	// Unwritten returns the bytes of messages that stay in memory until a snapshot writes them to a
	// message file.
	Unwritten    func() uint64
	MaxUnwritten uint64
	// Taken returns the total bytes of messages received since the start. It is used to avoid
	// throttling traffic that does not accumulate.
	Taken       func() uint64
	DiskFree    func() (uint64, error) // bytes
	MinDiskFree uint64
	// Relieve is called near a memory watermark to take a snapshot, which moves message bodies out
	// of memory. It may block for a long time.
	Relieve func() error
	// Reclaim is called near the disk watermark to free the space of consumed messages. It may
	// block for a long time.
	Reclaim func() error
	// Budget is the node's whole memory budget in bytes, from which the limits on large messages
	// are derived.
	Budget uint64
	// Backlog returns the bytes of large bodies that the next snapshot moves out of memory. Unwritten
	// does not count them: they delay further large messages, but block no other publish.
	Backlog func() uint64
}

// AlarmLimits returns the values of Watermarks.MaxMemory and Watermarks.MinDiskFree that are in effect.
func (b *Broker) AlarmLimits() (maxMemory, minDiskFree uint64) { return b.flow.Limits() }

// SetAlarmLimits changes the AlarmLimits of a running broker, and waits until this node's alarms
// follow them or ctx ends. Caches, reserves and the limits on messages keep their configured sizes.
func (b *Broker) SetAlarmLimits(ctx context.Context, maxMemory, minDiskFree uint64) error {
	return b.flow.SetLimits(ctx, maxMemory, minDiskFree)
}

// Flow returns the reason why publishes are blocked, or "" if they are not, and a channel that is
// closed when the reason changes.
func (b *Broker) Flow() (reason string, changed <-chan struct{}) { return b.flow.State() }

// ShortOf returns the reason for blocking publishes as it is sent to AMQP clients: "low on memory",
// "low on disk" or "low on memory & disk". It returns "" if publishes are not blocked.
func (b *Broker) ShortOf() string { return b.flow.Low().String() }

// Blocked reports whether an alarm is blocking publishes, so that Session.Publish would wait. It is
// a single atomic load.
func (b *Broker) Blocked() bool { return b.flow.Blocked() }

// Alarm returns why this node itself blocks publishes, and the scarce resources in the wording of
// ShortOf. Both are "" if it has no alarm. On the leader, Flow and ShortOf also cover the other
// voters. A full disk that the cluster can do without sets only short.
func (b *Broker) Alarm() (reason, short string) { return b.flow.LocalAlarm() }

// MemoryFull reports whether this node has an alarm because it uses more memory than its watermark.
func (b *Broker) MemoryFull() bool { return b.flow.MemoryFull() }

// HeldUp reports whether Publish would wait because of an alarm, throttling or a rate limit. The
// protocol front end then queues the publish separately, so that acknowledgements can overtake it.
func (s *Session) HeldUp() bool { return s.admission.UnderPressure() || !s.admission.RateAllows() }

// LetIn reports whether n messages may be published now. If so, they count against the rate limits
// and the caller passes them to Submit. Otherwise the caller uses Publish, which waits.
func (s *Session) LetIn(n int) bool { return !s.admission.UnderPressure() && s.admission.TakeRate(n) }

// updateRateLimits loads the publish rate limits from the replicated state.
func (l *leadership) updateRateLimits() {
	l.mu.Lock()
	rates := l.rates.Load().Update(l.machine.PublishRates())
	l.rates.Store(rates)
	l.mu.Unlock()
	if rates == nil {
		return
	}
	for _, k := range l.links.currentLinks() {
		for _, a := range k.list() {
			a.updateGate(false)
		}
	}
}
