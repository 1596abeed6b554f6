package amqp

import "testing"

func TestHeadersAloneReserveLittle(t *testing.T) {
	var r reservation
	announce := func(size uint64, want int) *incoming {
		t.Helper()
		m := new(incoming)
		m.Size = size
		r.reserve(m)
		if cap(m.Body) != want {
			t.Fatalf("a header for %d bytes reserved %d, want %d", size, cap(m.Body), want)
		}
		return m
	}
	announce(64<<10, 0)
	r.largest = 64 << 10
	announce(1<<20, 0)
	first := announce(128<<10, 128<<10)
	r.end(announce(64<<10, 0))
	if r.unfilled() != 128<<10 {
		t.Errorf("%d reserved bytes are counted", r.unfilled())
	}
	r.end(first)
	announce(64<<10, 64<<10)
}
