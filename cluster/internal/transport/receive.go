package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The first byte of an RPC is its type. The values and the encoding must match
// raft.NetworkTransport, which sends the RPCs.
const (
	rpcAppendEntries = iota
	rpcRequestVote
	rpcInstallSnapshot
	rpcTimeoutNow
	rpcRequestPreVote
)

const (
	// receiveBuffer is the read-ahead size in bytes. Most of a large entry bypasses the buffer and
	// is read directly into its final slice.
	receiveBuffer = 32 << 10
	// maxPrealloc limits the memory allocated for an entry based only on its declared length.
	// A larger entry grows as its bytes arrive.
	maxPrealloc = 8 << 20
)

// receive serves a peer's Raft RPCs, one at a time, until the connection or the node closes. It
// replaces the server side of raft.NetworkTransport, which grows each entry in 256 KiB steps and so
// allocates 2.5 MiB for a 1 MiB entry.
func (t *Transport) receive(c net.Conn) {
	defer func() { _ = c.Close() }()
	format := &codec.MsgpackHandle{}
	format.MaxInitLen = maxPrealloc
	in, out := bufio.NewReaderSize(c, receiveBuffer), bufio.NewWriter(c)
	decoder, encoder := codec.NewDecoder(in, format), codec.NewEncoder(out, format)
	for {
		answer, err := t.serveRPC(c, in, decoder)
		if err == nil {
			err = errors.Join(encoder.Encode(errorText(answer.Error)), encoder.Encode(answer.Response), out.Flush())
		}
		if err != nil {
			t.streams.opt.Logger.Debug("inbound Raft connection closed", "remote", c.RemoteAddr(), "error", err)
			return
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// serveRPC reads one RPC and returns Raft's response.
func (t *Transport) serveRPC(conn io.Closer, in *bufio.Reader, decoder *codec.Decoder) (raft.RPCResponse, error) {
	kind, err := in.ReadByte()
	if err != nil {
		return raft.RPCResponse{}, err
	}
	answer := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{RespChan: answer}
	switch kind {
	case rpcAppendEntries:
		rpc.Command = &raft.AppendEntriesRequest{}
	case rpcRequestVote:
		rpc.Command = &raft.RequestVoteRequest{}
	case rpcRequestPreVote:
		rpc.Command = &raft.RequestPreVoteRequest{}
	case rpcInstallSnapshot:
		rpc.Command = &raft.InstallSnapshotRequest{}
	case rpcTimeoutNow:
		rpc.Command = &raft.TimeoutNowRequest{}
	default:
		return raft.RPCResponse{}, fmt.Errorf("unknown Raft RPC type %d", kind)
	}
	if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && t.opt.Entries != nil {
		err = t.opt.Entries.Receive(r, func() error { return decoder.Decode(r) })
	} else {
		err = decoder.Decode(rpc.Command)
	}
	if err != nil {
		return raft.RPCResponse{}, err
	}
	var snapshot *inboundSnapshot
	if install, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		snapshot = newInboundSnapshot(in, install.Size, &t.Clock)
		rpc.Reader = snapshot
		defer t.watchSender(install, snapshot, conn)()
	}
	if err := t.Deliver(rpc); err != nil {
		return raft.RPCResponse{}, err
	}
	select {
	case r := <-answer:
		if snapshot != nil && snapshot.data.N > 0 { // closing the connection stops the sender
			return r, errors.Join(errors.New("the snapshot was not read"), r.Error)
		}
		return r, nil
	case <-t.streams.ctx.Done():
		return raft.RPCResponse{}, raft.ErrTransportShutdown
	}
}

// Deliver passes a heartbeat directly to Raft's heartbeat handler, and queues any other inbound RPC
// for Run. The response arrives on rpc.RespChan. Deliver fails only if the node is closing.
func (t *Transport) Deliver(rpc raft.RPC) error {
	t.observeInbound(rpc.Command)
	if t.deliverStalled(rpc) {
		return nil
	}
	if heartbeat := t.heartbeat.Load(); heartbeat != nil && isHeartbeat(rpc.Command) {
		(*heartbeat)(rpc)
		return nil
	}
	select {
	case t.incoming <- rpc:
		return nil
	case <-t.streams.ctx.Done():
		return raft.ErrTransportShutdown
	}
}

// isHeartbeat reports whether an RPC is an append without any log information. Raft can answer
// those while it is writing other entries.
func isHeartbeat(command any) bool {
	r, ok := command.(*raft.AppendEntriesRequest)
	return ok && r.Term != 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 &&
		r.LeaderCommitIndex == 0
}
