package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// A message with a long CC header is dead-lettered from many queues in turn. Its properties must
// not grow by the CC keys each time, or no AMQP client could receive them.
func TestDeadLetterPropertiesFitInAFrame(t *testing.T) {
	var copies []any
	for i := range 300 {
		copies = append(copies, fmt.Sprint(i, strings.Repeat("x", 200)))
	}
	c := &DeadLetter{Message: Publish{RoutingKey: "own", Properties: properties(array("CC", copies...), 0)}}
	for i := range 20 {
		d := newDeath(&queue{name: fmt.Sprint("q", i), rules: queueRules{deadLetter: true}}, Rejected, c, 1)
		if c.Deaths, c.Message.Properties = d.deaths, d.properties; len(d.properties) > maxDeadLetterProperties {
			t.Fatalf("after %d deaths the properties have %d bytes, which exceeds the limit", i+1, len(d.properties))
		}
		entryFields, _ := table.Parse(d.history[0].bytes, nil)
		texts := table.Strings(table.Find(entryFields, "routing-keys"))
		if len(texts) == 0 || texts[0] != "own" || i == 0 && len(texts) != 1+len(copies) {
			t.Fatalf("x-death entry %d lists %d routing keys", i+1, len(texts))
		}
	}
}
