package native

import (
	"bytes"
	"testing"
)

// TestDeliveryWithoutID covers the frames of older brokers, which omit the message ID.
func TestDeliveryWithoutID(t *testing.T) {
	d := Delivery{DeliveryTag: 2, Queue: "q", Body: []byte("b")}
	deliver, get := new(Deliver), new(GetOK)
	for _, c := range []struct {
		in, out Frame
		want    string
	}{
		{&Deliver{Delivery: d}, deliver, "9a 00 00 a0 02 c2 a0 a0 a171 c400 c40162"},
		{&GetOK{Found: true, Delivery: d}, get, "9d 00 00 00 a0 c3 a0 02 c2 a0 a0 a171 c400 c40162"},
	} {
		payload := Append(nil, c.in)[HeaderBytes:]
		if !bytes.Equal(payload, unhex(t, c.want)) {
			t.Errorf("%T is %x, want %s", c.in, payload, c.want)
		}
		if err := Decode(payload, c.out); err != nil {
			t.Error(err)
		}
	}
	if deliver.ID != d.ID || get.ID != d.ID {
		t.Errorf("decoded %v and %v, want %v", deliver.ID, get.ID, d.ID)
	}
}
