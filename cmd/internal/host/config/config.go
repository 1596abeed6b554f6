package config

import (
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// Logger returns a logger with the configured level and format.
func (s *Serve) Logger(w io.Writer) *slog.Logger { return s.AdjustableLogger(w, new(slog.LevelVar)) }

// AdjustableLogger is like Logger, but stores the configured level in level and follows its changes.
func (s *Serve) AdjustableLogger(w io.Writer, level *slog.LevelVar) *slog.Logger {
	_ = level.UnmarshalText([]byte(s.LogLevel)) // an invalid level is reported during validation
	options := &slog.HandlerOptions{Level: level}
	w = escapingWriter{w}
	if s.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// Config converts the settings to a server configuration. The caller must first validate them with
// the Problems method.
func (s *Serve) Config(log *slog.Logger, version string) server.Config {
	timing := cluster.Timing{Heartbeat: 500 * time.Millisecond, Election: 500 * time.Millisecond, Lease: 400 * time.Millisecond}
	if s.Timing == "fast" {
		timing = cluster.Timing{Heartbeat: 200 * time.Millisecond, Election: 200 * time.Millisecond, Lease: 180 * time.Millisecond}
	}
	config := server.Config{
		Cluster: cluster.Config{
			NodeID: s.NodeID, DataDir: s.DataDir, Version: version,
			RaftAddr: s.RaftAddr, RaftAdvertise: s.AdvertiseRaft, GossipAddr: s.GossipAddr, GossipAdvertise: s.AdvertiseGossip,
			BootstrapExpect: s.BootstrapExpect.N, Join: s.Join, Timing: timing, MaxFeatureLevel: s.MaxFeatureLevel.Limit,
			LogStore: s.LogStore, SegmentBytes: s.SegmentSize.Bytes, TrailingBytes: s.LogRetentionBytes.Bytes,
			SnapshotBytes: s.SnapshotLogBytes.Bytes, SnapshotAge: s.SnapshotAge.Duration, SnapshotRate: s.SnapshotRate.Bytes,
			Logger: log,
		},
		NativeAddr: s.NativeAddr, AMQPAddr: listenAddress(s.AMQPAddr), HTTPAddr: listenAddress(s.HTTPAddr),
		Listeners:       ParseListeners(s.Listen),
		NativeAdvertise: s.AdvertiseNative, AMQPAdvertise: s.AdvertiseAMQP, HTTPAdvertise: s.AdvertiseHTTP,
		Memory: server.Divide(s.budget()), MinDiskFree: uint64(s.MinDiskFree.Bytes), BlockOnAnyFullDisk: s.DiskQuorum == "all",
		CloseWithin: s.CloseWithin.Duration, CollectRecords: s.CollectRecords.N, IndexMemoryMessages: s.IndexMemoryMessages.N, Logger: log,
	}
	if s.diskTimeoutGiven {
		config.Cluster.DiskTimeout = s.DiskTimeout.Duration
	}
	config.AMQP.MaxMessage = uint64(s.MaxMessageSize.Bytes)
	config.Broker.DefaultUser, config.Broker.DefaultPassword = s.DefaultUser, s.DefaultPassword
	config.Broker.ConsumerTimeout = s.ConsumerTimeout.Duration
	config.WebSocketOrigins = s.WebSocketOrigins
	config.Broker.LoopbackUsers = s.LoopbackUsers
	if slices.Equal(s.LoopbackUsers, []string{noUsers}) {
		config.Broker.LoopbackUsers = []string{}
	}
	s.applyAccess(&config)
	s.applyDefinitions(&config)
	s.applyMetrics(&config)
	s.applyAMQP(&config)
	s.applyMQTT(&config)
	config.STOMP = server.STOMP{Addr: s.STOMPAddr, TLSAddr: s.STOMPSAddr, MaxFrame: int(s.STOMPMaxFrameSize.Bytes),
		BinaryWebSocket: s.STOMPWebSocketFrames == "binary"}
	s.applyStream(&config)
	s.applyDefaults(&config)
	s.applyOAuth(&config)
	config.LDAP, config.HTTPAuth = s.ldapSettings(), s.httpAuthSettings()
	config.OTLP, config.Broker.SpanRate = s.otlp(), s.TraceRate.N
	config.HTTP, config.StrictIPv4, config.MaxAMQPConnections = s.httpSettings(), s.StrictIPv4, s.AMQPMaxConnections.N
	s.applyNodeTLS(&config)
	s.applyClientTLS(&config)
	return config
}
