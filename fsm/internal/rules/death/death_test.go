package death

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
)

// A message with a long CC header is dead-lettered from many queues in turn. Its properties must
// not grow by the CC keys each time, or no AMQP client could receive them.
func TestDeadLetterPropertiesFitInAFrame(t *testing.T) {
	var copies []any
	for i := range 300 {
		copies = append(copies, fmt.Sprint(i, strings.Repeat("x", 200)))
	}
	p := &Message{RoutingKey: "own", Properties: tabletest.Properties(tabletest.Array("CC", copies...), 0)}
	for i := range 20 {
		d := Record(p, &Cause{Queue: fmt.Sprint("q", i), Reason: Rejected, Time: 1})
		p.Deaths, p.Properties = d.Deaths, d.Properties
		if len(d.Properties) > maxDeadLetterProperties {
			t.Fatalf("after %d deaths the properties have %d bytes, which exceeds the limit", i+1, len(d.Properties))
		}
		entryFields, _ := table.Parse(d.history[0].bytes, nil)
		texts := table.Strings(table.Find(entryFields, "routing-keys"))
		if len(texts) == 0 || texts[0] != "own" || i == 0 && len(texts) != 1+len(copies) {
			t.Fatalf("x-death entry %d lists %d routing keys", i+1, len(texts))
		}
	}
}
