package definitions_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
)

// largeFile defines queues in the vhost "large", each with the given number of bindings.
func largeFile(queues, bindingsEach int) []byte {
	var q, b []string
	for i := range queues {
		q = append(q, fmt.Sprintf(`{"name":"queue-%d","vhost":"large","durable":true,"auto_delete":false,"arguments":{}}`, i))
		for k := range bindingsEach {
			b = append(b, fmt.Sprintf(`{"source":"amq.topic","vhost":"large","destination":"queue-%d",`+
				`"destination_type":"queue","routing_key":"key.%[1]d.%d","arguments":{}}`, i, k))
		}
	}
	return fmt.Appendf(nil, `{"vhosts":[{"name":"large"}],"queues":[%s],"bindings":[%s]}`,
		strings.Join(q, ","), strings.Join(b, ","))
}

// BenchmarkImport imports 10,000 queues and 50,000 bindings into one node, with fsync.
func BenchmarkImport(b *testing.B) {
	s, ctx := nodetest.Serve(b, nodetest.Loopback(b)), b.Context()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	importer, err := s.Broker().ImportAs(ctx, auth.Embedded(""), broker.Client{})
	check(err)
	defer importer.Close()
	session, err := s.Broker().Operate(broker.Client{}, "")
	check(err)
	defer session.Close()
	file := definitions.File{Data: largeFile(10_000, 5)}
	for b.Loop() {
		d, err := definitions.Parse(file)
		check(err)
		_, err = definitions.Import(ctx, importer, d, definitions.Options{})
		check(err)
		b.StopTimer()
		check(session.DeleteVhost(ctx, "large", func() {}))
		b.StartTimer()
	}
}
