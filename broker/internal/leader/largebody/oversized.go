package largebody

import (
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Part returns the submission for a part that Admit has accepted.
//
// Of a body that its vhost can never store, only the first byte reaches the log, with the declared size
// from which the state machine refuses the publish. The other parts become commands without an effect,
// which keeps their results in order, also across a leader change.
func (a *Account) Part(part *fsm.BodyPart, token uint64, done proposer.Completer) proposer.Submission {
	a.gate.mu.Lock()
	r, open := a.open[part.Upload]
	a.gate.mu.Unlock()
	var c fsm.Command = part
	if open && r.size == 0 && len(part.Bytes) > 0 {
		part.Bytes = []byte{part.Bytes[0]}
		if part.Offset > 0 {
			c = &fsm.DropUpload{Session: part.Session} // no upload has the number 0
		}
		if done != nil {
			done = skippedPart{done}
		}
	}
	return proposer.Submission{Command: c, Size: fsm.Size(c), Done: done, Token: token}
}

// skippedPart tells a front end that it need not keep the body for a return.
type skippedPart struct{ proposer.Completer }

func (p skippedPart) Complete(token uint64, r fsm.Result) {
	r.Routed = link.PartSkipped
	p.Completer.Complete(token, r)
}
