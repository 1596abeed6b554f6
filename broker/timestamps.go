package broker

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
)

// AddTimestamps applies Config.Timestamps to the encoded properties of a message that has arrived. It
// sets the property timestamp and the header timestamp_in_ms in a copy. The front ends call it.
func AddTimestamps(b *Broker, properties []byte) []byte {
	if mode := b.config.Timestamps; mode == "missing" || mode == "overwrite" {
		return convert.Stamp(properties, time.Now(), mode == "overwrite")
	}
	return properties
}
