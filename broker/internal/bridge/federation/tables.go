package federation

import (
	"encoding/binary"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// These arrays have a table for each link that a message or a binding has crossed, latest first.
const (
	receivedFrom = "x-received-from"
	boundFrom    = "x-bound-from"
)

// This argument marks the queues and exchanges that links declare for themselves.
const purposeArgument, purpose = "x-internal-purpose", "federation"

// encode encodes a table of strings, integers and booleans, which cannot fail.
func encode(m amqp091.Map) amqp091.Table {
	t, _ := amqp091.AppendMap(nil, m)
	return t
}

func text(t amqp091.Table, name string) string {
	v, _ := t.Lookup(name)
	s, _ := v.Text()
	return string(s)
}

func integer(t amqp091.Table, name string) int64 {
	v, _ := t.Lookup(name)
	n, _ := v.Int()
	return n
}

// entries returns the tables in an array field. It ignores other values, which any client can send.
func entries(t amqp091.Table, name string) (list []amqp091.Table) {
	v, _ := t.Lookup(name)
	if array, ok := v.Array(); ok {
		for v := range array.All() {
			if entry, ok := v.Table(); ok {
				list = append(list, entry)
			}
		}
	}
	return list
}

// appendEntries appends an array field of tables.
func appendEntries(fields []byte, name string, latest amqp091.Table, earlier []amqp091.Table) []byte {
	array := appendSized(nil, 'F', latest)
	for _, entry := range earlier {
		array = appendSized(array, 'F', entry)
	}
	return appendArray(fields, name, array)
}

func appendArray(fields []byte, name string, array []byte) []byte {
	return appendSized(append(append(fields, byte(len(name))), name...), 'A', array)
}

func appendSized(b []byte, tag byte, value []byte) []byte {
	return append(binary.BigEndian.AppendUint32(append(b, tag), uint32(len(value))), value...)
}

// withFields returns a table in which fields replace those of the same names.
func withFields(t amqp091.Table, fields []byte) amqp091.Table {
	return amqp091.PropertyBytes{0, 0}.AppendWith(nil, amqp091.PropertyHeaders, t).AppendWithField(nil, fields).Headers()
}
