package conditions

import (
	"context"
	"os"
	"os/signal"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

// handWithin bounds it.
const handWithin = 5 * time.Second

// HandOver has a node obey HandOverNow until ctx ends. Whether the others take leadership is their affair.
func HandOver(ctx context.Context, node *server.Server) {
	told := make(chan os.Signal, 1)
	signal.Notify(told, HandOverNow)
	defer signal.Stop(told)
	for {
		select {
		case <-ctx.Done():
			return
		case <-told:
		}
		within, cancel := context.WithTimeout(ctx, handWithin)
		_ = node.Broker().HandOver(within)
		cancel()
	}
}
