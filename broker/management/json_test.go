package management

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// FuzzParseBody checks that a body is either rejected as a client error or survives a round trip.
func FuzzParseBody(f *testing.F) {
	for _, seed := range []string{`{"a":[1e999,{"b":null}]}`, `{"a":1,"a":2}`, "\ufeff{}", "\xff\xfe{\x00", `{,}`,
		` { "a\"[,\\" : [ [ ], { }, true, false, -1.5e3, "\ud800\n" ] } `, `null`, `1`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		values := 0
		admit := func(n int) error { values = n; return nil }
		b, err := parseBody(text, admit)
		if err != nil {
			if !errors.As(err, new(*httpError)) && !errors.As(err, new(*malformedJSON)) {
				t.Fatalf("unclassified error: %v", err)
			}
			return
		}
		var want body
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if d.Decode(&want) == nil && (!reflect.DeepEqual(b, want) || values != valuesIn(object(want))) {
			t.Fatalf("got %v with %d values, want %v", b, values, want)
		}
		encoded, _ := json.Marshal(b)
		if again, err := parseBody(encoded, admit); err != nil || !reflect.DeepEqual(b, again) {
			t.Fatalf("%v became %v, %v", b, again, err)
		}
	})
}

func valuesIn(v any) int {
	list, _ := v.([]any)
	if o, ok := v.(object); ok {
		list = slices.Collect(maps.Values(o))
	}
	n := 1
	for _, element := range list {
		n += valuesIn(element)
	}
	return n
}

func TestTooManyValuesAreNotBuilt(t *testing.T) {
	for _, unit := range []string{"0,", "{},", `"",`, "[", `{"":`} {
		text := []byte(`{"unknown":[` + strings.Repeat(unit, maxValues) + "0]}")
		var err error
		if n := testing.AllocsPerRun(1, func() { _, err = parseBody(text, nil) }); n > 1000 || asHTTPError(err).status != 400 {
			t.Errorf("%s: got %v after %v allocations", unit, err, n)
		}
	}
}

func TestTimeoutIsNoInternalError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	late, early := &call{ctx: ctx}, &call{ctx: t.Context()}
	if !early.timedOut(ctx.Err()) || !late.timedOut(errors.New(ctx.Err().Error())) ||
		early.timedOut(errors.New("other")) || late.timedOut(errNotFound) {
		t.Error("only internal errors that a timeout explains may become 503")
	}
}
