package native

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/native"
)

// resume handles a resume request. It runs on the goroutine that reads frames, so the reported
// channels are open for the next request.
func (n *connection) resume(f *native.Resume) {
	if len(n.channels) != 1 || len(n.closing) > 0 {
		n.reply(native.TypeResume, f.Head, native.PreconditionFailed,
			"PRECONDITION_FAILED - resume must directly follow the first channel.open")
		return
	}
	err := n.session.Resume(n.Context(), f, func(response *native.ResumeOK, channels []*broker.Channel) {
		for _, b := range channels {
			n.channels[b.ID] = newChannel(b, n)
		}
		response.Reply = native.Reply{Head: f.Head, Of: native.TypeResume}
		n.send(response)
	})
	if err != nil {
		n.fail(native.TypeResume, f.Head, err)
	}
}

// closeSession ends the connection's session. A node that is shutting down leaves it to the next
// leader.
func (n *connection) closeSession() {
	select {
	case <-n.server.front.Closing():
		n.session.Suspend()
	default:
		n.session.Close()
	}
}
