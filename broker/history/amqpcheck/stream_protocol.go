package amqpcheck

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/test/streamcheck"
)

// The workload of the stream protocol that runs beside a Workload. The chaos runs cannot import its package.
type (
	StreamProtocolConfig     = streamcheck.Config
	StreamProtocolWorkload   = streamcheck.Workload
	StreamProtocolResult     = streamcheck.Result
	StreamProtocolCounts     = streamcheck.Counts
	StreamProtocolConnection = streamcheck.Connection
)

// StartStreamProtocol starts the clients, which the caller must stop.
func StartStreamProtocol(ctx context.Context, c StreamProtocolConfig) (*StreamProtocolWorkload, error) {
	return streamcheck.Start(ctx, c)
}

// StreamProtocolConnections converts their connections, which the same faults justify closing.
func StreamProtocolConnections(r StreamProtocolResult) (list []Connection) {
	for _, c := range r.Connections {
		list = append(list, Connection(c))
	}
	return list
}
