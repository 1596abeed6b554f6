package client

import (
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func TestOnlyDeliveryMode2IsPersistent(t *testing.T) {
	for properties, want := range map[string]bool{"": true, "\x00\x00": true, "\x10\x00\x00": true, "\x10\x00\x01": true,
		"\x10\x00\x02": false, "\x10\x00\x03": true} {
		d, err := newDelivery(nil, 1, &native.Delivery{Properties: []byte(properties)}, nil)
		if err != nil || d.Transient != want {
			t.Errorf("a delivery with the properties %q: got %+v, %v", properties, d, err)
		}
		p, err := newPeeked(&native.PeekRow{Properties: []byte(properties)})
		if err != nil || p.Transient != want {
			t.Errorf("a peek at the properties %q: got %+v, %v", properties, p, err)
		}
	}
}
