package termhash

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The hashes are those in the properties keys of RabbitMQ 3.10 and 4.2.
func TestHashEqualsRabbitMQs(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":1}`:                   "Ajat_Q",
		`{"x-match":"all","b":"c"}`: "p8yuZA",
		`{"":"","long":"twelve bytes","longer":"more than twenty-four bytes: é"}`: "wMi-Zg",
		`{"n":-5,"z":0}`: "nmmFIg",
		`{"a":134217727,"b":134217728,"c":-134217728,"d":-134217729,"e":1152921504606846981}`: "xch3Ag",
		`{"f":1.5,"t":true,"u":false}`:               "KZasVg",
		`{"list":[1,"a",[]],"table":{"a":{},"b":2}}`: "5XugYA",
	} {
		var arguments map[string]any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&arguments); err != nil {
			t.Fatal(err)
		}
		table, err := jsontable.Encode(arguments)
		got := base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, Table(table)))
		if err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}

// FuzzTable checks that the position of a top-level field does not change the hash.
func FuzzTable(f *testing.F) {
	f.Add([]byte("\x01aD\x01\x00\x00\x00\x02\x01bT12345678\x01cf1234"))
	f.Fuzz(func(t *testing.T, table []byte) {
		const extra = "\x05extraV"
		if _, taken := amqp091.Table(table).Lookup("extra"); taken || amqp091.Table(table).Check() != nil {
			return
		}
		if Table([]byte(extra+string(table))) != Table([]byte(string(table)+extra)) {
			t.Errorf("the hash of %q depends on the order", table)
		}
	})
}
