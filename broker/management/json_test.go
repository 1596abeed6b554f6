package management

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
)

// FuzzParseBody checks that a body is either rejected as a client error or survives a round trip.
func FuzzParseBody(f *testing.F) {
	for _, seed := range []string{`{"a":[1e999,{"b":null}]}`, `{"a":1,"a":2}`, "\ufeff{}", "\xff\xfe{\x00", `{,}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := parseBody(text)
		if err != nil {
			if !errors.As(err, new(*httpError)) && !errors.As(err, new(*malformedJSON)) {
				t.Fatalf("unclassified error: %v", err)
			}
			return
		}
		encoded, _ := json.Marshal(b)
		if again, err := parseBody(encoded); err != nil || !reflect.DeepEqual(b, again) {
			t.Fatalf("%v became %v, %v", b, again, err)
		}
	})
}
