package frontend

import (
	"testing"

	"github.com/warrenmq/warren/broker"
)

type silentHandler struct{ broker.Receiver }

func (silentHandler) Blocked(string) {}

// An alarm may clear after a publish has found it active but before the client has been told. The
// client must not be left marked as blocked.
func TestClientIsNotLeftBlockedAfterAlarmClears(t *testing.T) {
	b := broker.New(broker.Config{}) // no alarm is active, as if it had just cleared
	s := &Session{alarms: b, handler: silentHandler{}}
	s.block("low on memory")
	if s.blocked {
		t.Fatal("the client stays blocked after the alarm cleared")
	}
}
