package chaos

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// Piles are queues in which a backlog of large bodies builds up, lasts and is consumed, in cycles.
const (
	pileExchange = "pile"
	pilePercent  = 3  // of all publishes, while the piles have room
	pileRest     = 20 // messages that may stay in a pile for the next cycle
	maxPileHold  = 40 * time.Second

	minLargeBody, maxLargeBody = 1 << 10, 1 << 20
)

// pileRoutes are the queues of pileExchange. They share each body, and release it at different
// times: the first at once, and then one pile after the other.
var pileRoutes = []string{"q1", "pile1", "pile2"}

// body returns a body of random size. Every byte of a large one depends on id.
func (a *agent) body(id string) []byte {
	body := history.Body(a.rand, id)
	if len(body) >= minLargeBody {
		return ledger.Body(id, len(body))
	}
	return body
}

// composeForPiles is like compose. Each doubling of the body size is equally likely.
func (a *agent) composeForPiles(publisher string, number int) clients.Publish {
	size := int(minLargeBody * math.Pow(maxLargeBody/minLargeBody, a.rand.Float64()))
	a.pileRoom.Add(-int64(size))
	id := a.history.Publishing(publisher, number, pileRoutes...)
	return clients.Publish{Exchange: pileExchange, ID: id, Body: ledger.Body(id, size)}
}

// cyclePiles runs until the publishing phase ends. It admits another backlog of the given size only
// after the last one is consumed, which bounds disk use. A backlog is left alone for up to hold.
func (a *agent) cyclePiles(bytes int, hold time.Duration) {
	for generation := 0; a.publishing.Err() == nil; {
		a.pileRoom.Store(int64(bytes))
		for _, queue := range pileRoutes[1:] {
			poll.Sleep(a.publishing, a.randomDuration(0, hold/2))
			for done := false; !done && a.publishing.Err() == nil; generation++ {
				done = a.reducePile(fmt.Sprintf("%s-%d", a.name, generation), queue)
			}
		}
	}
}

// reducePile reports whether a pile is nearly empty, and otherwise consumes from it for a moment.
func (a *agent) reducePile(name, queue string) bool {
	s, err := a.protocol.Open(a.publishing, name, a.recordSettlement)
	if err != nil {
		return false // the publishing phase is over
	}
	defer a.disconnect(s)
	left, done, err := s.DeclareQueue(a.waiting, clients.Queue{Name: queue})
	a.reportUnexpected("declaring queue "+queue, err)
	if !done || left <= pileRest {
		return done
	}
	ctx, cancel := context.WithTimeout(a.publishing, time.Second)
	defer cancel()
	a.consumeOn(ctx, s, name, queue)
	return false
}
