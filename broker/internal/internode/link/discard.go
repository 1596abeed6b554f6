package link

import (
	"strings"

	"github.com/warrenmq/warren/fsm"
)

const maxDiscardReason = 512 // bytes

// Discard tells traces of a message that its front end has not passed on. See broker.ReportDiscard.
type Discard struct {
	Event   fsm.MessageEvent
	Reason  string
	Address []string
}

// NewDiscard returns a Discard of bounded size that shares no memory with the client's input.
func NewDiscard(event fsm.MessageEvent, reason string, address []string) Discard {
	d := Discard{Event: event, Reason: strings.Clone(reason[:min(len(reason), maxDiscardReason)])}
	for _, name := range address {
		d.Address = append(d.Address, strings.Clone(name[:min(len(name), fsm.MaxNameBytes)]))
	}
	return d
}
