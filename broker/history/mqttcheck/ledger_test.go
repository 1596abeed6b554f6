package mqttcheck

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestLedgerFindsViolations(t *testing.T) {
	var l *ledger
	add := func(qos uint8) *message { return l.add("p", inbox("s"), qos, false) }
	arrive := func(m *message) *message { l.delivered("s", &m.Message); return m }
	retain := func() *mqtt.Message { m := &l.add("p", "t", 2, true).Message; l.accepted(m); return m }
	served := amqpcheck.Connection{Served: time.Now().Add(time.Hour)}
	for want, history := range map[string]func(){
		"":                    func() { l.accepted(&arrive(arrive(add(1))).Message) },
		"p:to/s:qos1:1":       func() { l.accepted(&add(1).Message) },
		"p:to/s:qos2:1":       func() { l.ended(served, add(2), required) },
		"twice":               func() { arrive(arrive(add(2))) },
		"after number 2":      func() { m := add(1); arrive(add(1)); arrive(m) },
		"unknown":             func() { arrive(new(message)) },
		"was open":            func() { l.ended(served, arrive(add(2)), required) },
		"must not arrive":     func() { m := add(2); l.ended(served, m, forbidden); arrive(m) },
		"no retained message": func() { retain(); l.newView("s").checkComplete() },
		"2 was retained":      func() { m := retain(); retain(); l.newView("s").delivered(m) },
	} {
		var got string
		l = newLedger(func(format string, args ...any) { got += fmt.Sprintf(format, args...) })
		history()
		got += l.missing()
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
