package native

import "github.com/warrenmq/warren/protocol/amqp091"

// ErrTable is wrapped by every error from encoding, decoding or checking a field table.
var ErrTable = amqp091.ErrTable

// Table is an AMQP field table as Go values; [amqp091.Map] lists the supported value types. Tables
// and arrays may be nested 64 levels deep and hold 65,536 elements in total.
type Table = amqp091.Map

// Decimal is the number Value / 10^Scale.
type Decimal = amqp091.Decimal

// EncodeTable appends t as a field table without the length prefix. Fields are sorted by name, so
// equal tables encode identically. It fails on an unsupported value type, a name longer than 255
// bytes or a table that exceeds the limits.
func EncodeTable(b []byte, t map[string]any) ([]byte, error) { return amqp091.AppendMap(b, t) }

// DecodeTable decodes all of b as a field table without the length prefix. Byte slice values alias
// b. If a name occurs more than once, the first field wins.
func DecodeTable(b []byte) (Table, error) { return amqp091.Table(b).Map() }
