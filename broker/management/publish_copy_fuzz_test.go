package management

import (
	"bytes"
	"encoding/base64"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// FuzzCopiedProperties checks that a copy is valid, and keeps the headers that its patch does not name.
func FuzzCopiedProperties(f *testing.F) {
	original, _ := amqp091.AppendProperties(nil, &amqp091.Properties{Type: "\xff", Priority: 3, Headers: amqp091.Map{
		"a": int16(1), "b": []byte{0}, "c": "text", "d": []any{true}, "e": amqp091.Map{"f": 1.5}, "g": nil}})
	for _, patch := range []string{`{}`, `{"headers":{"a":null,"c":[1]},"type":""}`, `{"headers":null,"priority":null}`} {
		f.Add(original, []byte(patch))
	}
	f.Fuzz(func(t *testing.T, original, text []byte) {
		patch, err := parseBody(text, func(int) error { return nil })
		if err != nil {
			return
		}
		request := body{"encoded_properties": base64.StdEncoding.EncodeToString(original), "patch": object(patch)}
		copied, err := request.copiedProperties()
		if err != nil {
			return
		}
		if err := amqp091.PropertyBytes(copied).Check(); err != nil {
			t.Fatalf("the copy %x is not valid: %v", copied, err)
		}
		changed, isTable := patch["headers"].(object)
		if _, given := patch["headers"]; given && !isTable {
			return
		}
		before, after := amqp091.PropertyBytes(original).Headers(), amqp091.PropertyBytes(copied).Headers()
		for name := range before.All() {
			want, _ := before.Lookup(string(name))
			got, _ := after.Lookup(string(name))
			if _, named := changed[string(name)]; !named && (got.Tag != want.Tag || !bytes.Equal(got.Raw, want.Raw)) {
				t.Fatalf("header %q: got %v, want %v", name, got, want)
			}
		}
	})
}
