package clientsession

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// maxLastTag leaves a channel enough delivery tags.
const maxLastTag = 1 << 62

// CheckReport returns an error unless a report is consistent in itself, and within the limits.
func CheckReport(f *native.Resume, maxChannels, maxConsumers int) error {
	switch {
	case len(f.Secret) < native.MinSecretBytes || len(f.Secret) > native.MaxSecretBytes:
		return fmt.Errorf("the secret must have %d to %d bytes", native.MinSecretBytes, native.MaxSecretBytes)
	case len(f.Channels) > maxChannels || len(f.Consumers) > maxConsumers:
		return fmt.Errorf("it may list at most %d channels and %d consumers", maxChannels, maxConsumers)
	}
	type tags struct{ previous, last uint64 }
	channels := map[uint32]*tags{}
	for _, ch := range f.Channels {
		if ch.Number == f.Channel || channels[ch.Number] != nil {
			return fmt.Errorf("channel %d is already open", ch.Number)
		}
		if ch.LastTag > maxLastTag {
			return fmt.Errorf("the last tag of channel %d exceeds 2^62", ch.Number)
		}
		channels[ch.Number] = &tags{last: ch.LastTag}
	}
	type consumerName struct {
		channel uint32
		tag     string
	}
	consumers := map[consumerName]bool{}
	for _, c := range f.Consumers {
		name := consumerName{c.Channel, c.ConsumerTag}
		switch {
		case c.ConsumerTag == "" || len(c.ConsumerTag) > fsm.MaxNameBytes || !utf8.ValidString(c.ConsumerTag):
			return errors.New("a consumer tag must be 1 to 255 bytes of UTF-8")
		case channels[c.Channel] == nil || consumers[name]:
			return fmt.Errorf("consumer %q is listed twice, or without its channel", c.ConsumerTag)
		case native.CheckTable(c.Arguments) != nil:
			return fmt.Errorf("consumer %q has malformed arguments", c.ConsumerTag)
		}
		consumers[name] = true
	}
	for _, d := range f.Deliveries {
		ch := channels[d.Channel]
		if ch == nil || d.DeliveryTag <= ch.previous || d.DeliveryTag > ch.last {
			return fmt.Errorf("delivery %d of channel %d is not in ascending order up to the channel's last tag",
				d.DeliveryTag, d.Channel)
		}
		ch.previous = d.DeliveryTag
		if n := uint64(d.Consumer); n > uint64(len(f.Consumers)) ||
			n > 0 && (f.Consumers[n-1].Channel != d.Channel || f.Consumers[n-1].AutoAck) {
			return fmt.Errorf("delivery %d of channel %d cannot belong to consumer %d", d.DeliveryTag, d.Channel, n)
		}
	}
	return nil
}
