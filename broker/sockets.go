package broker

// Sockets returns the number of sockets that clients of this node use, and Config.MaxSockets.
func (b *Broker) Sockets() (used, limit int) { return int(b.sockets.Load()), b.config.MaxSockets }
