package delay

import (
	"sync"
	"time"
)

// lineCapacity is the number of items that can be delayed at once.
const lineCapacity = 1024

// runLine passes each item from receive to deliver, in order and d later. The delays overlap, so they
// do not limit the rate. It returns once receive has failed and all items are delivered.
func runLine[T []byte | uint64](timer *Timer, d time.Duration, receive func() (T, error), deliver func(T)) {
	type delayed struct {
		item T
		due  time.Time
	}
	line := make(chan delayed, lineCapacity)
	var sender sync.WaitGroup
	defer sender.Wait()
	defer close(line)
	sender.Go(func() {
		for next := range line {
			timer.SleepUntil(next.due)
			deliver(next.item)
		}
	})
	for {
		item, err := receive()
		if err != nil {
			return
		}
		line <- delayed{item, time.Now().Add(d)}
	}
}
