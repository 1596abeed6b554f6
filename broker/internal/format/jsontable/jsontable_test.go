package jsontable

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func parse(text string) (object map[string]any, err error) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return object, d.Decode(&object)
}

func TestObjectSurvivesRoundTrip(t *testing.T) {
	const text = `{"a":[1,2.5,"é",null,{"b":true}],"big":9007199254740993,"empty":{}}`
	object, _ := parse(text)
	table, err := Encode(object)
	if got, _ := json.Marshal(Decode(table)); err != nil || string(got) != text {
		t.Errorf("got %s, %v", got, err)
	}
	if _, unchanged := object["big"].(json.Number); !unchanged {
		t.Error("Encode modified its argument")
	}
}

func TestNumberOutOfRangeIsRefused(t *testing.T) {
	object, _ := parse(`{"a":[{"b":1e999}]}`)
	if _, err := Encode(object); err == nil || !strings.Contains(err.Error(), "1e999") {
		t.Errorf("got %v", err)
	}
}

func TestDecodeConvertsTypesThatJSONLacks(t *testing.T) {
	table, err := amqp091.AppendMap(nil, amqp091.Map{"bytes": []byte("x"), "nan": math.NaN(),
		"decimal": amqp091.Decimal{Scale: 1, Value: 15}, "time": time.Unix(7, 0)})
	got, _ := json.Marshal(Decode(table))
	if err != nil || string(got) != `{"bytes":"x","decimal":1.5,"nan":null,"time":7}` {
		t.Errorf("got %s, %v", got, err)
	}
}

// FuzzEncode checks that equal objects have one encoding, and that it is a valid table.
func FuzzEncode(f *testing.F) {
	f.Add(`{"b":[1,-0.5,null],"a":{"":"x"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		object, _ := parse(text)
		table, err := Encode(object)
		if err != nil {
			return
		}
		if again, _ := Encode(object); !bytes.Equal(table, again) || len(Decode(table)) != len(object) {
			t.Fatalf("%s became %x, then %x", text, table, again)
		}
	})
}

func TestLargeTableKeepsNestedValuesAsText(t *testing.T) {
	table, err := Encode(map[string]any{"list": make([]any, largeTable), "name": "a"})
	got := DecodeCompact(table)
	want, _ := json.Marshal(Decode(table)["list"])
	if text, _ := got["list"].(json.RawMessage); err != nil || string(text) != string(want) || got["name"] != "a" {
		t.Errorf("got %T and %v, with error %v", got["list"], got["name"], err)
	}
}
