package conditions

import (
	"context"
	"os"
	"os/signal"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

// transferTimeout limits one leadership transfer.
const transferTimeout = 5 * time.Second

// TransferOnSignal makes node transfer leadership each time the process receives TransferSignal,
// until ctx is done. Failed transfers are ignored.
func TransferOnSignal(ctx context.Context, node *server.Server) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, TransferSignal)
	defer signal.Stop(signals)
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		transferCtx, cancel := context.WithTimeout(ctx, transferTimeout)
		_ = node.Broker().HandOver(transferCtx)
		cancel()
	}
}
