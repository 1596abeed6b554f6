package definitions

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
)

func TestEncodingsAndTrailingCommasGiveTheSameEntries(t *testing.T) {
	const plain = `{"queues":[{"name":"é,]\"","arguments":{"a":[1]}}]}`
	utf16 := func(order unicode.Endianness, bom unicode.BOMPolicy) string {
		text, _ := unicode.UTF16(order, bom).NewEncoder().String(plain)
		return text
	}
	want := decodeJSON[map[string][]any]([]byte(plain))["queues"][0]
	for _, text := range []string{plain, "\ufeff" + plain, "\r\n" + plain + "\r\n",
		utf16(unicode.LittleEndian, unicode.UseBOM), utf16(unicode.BigEndian, unicode.UseBOM),
		utf16(unicode.LittleEndian, unicode.IgnoreBOM), utf16(unicode.BigEndian, unicode.IgnoreBOM),
		`{"queues":[{"name":"é,]\"","arguments":{"a":[1,],},},` + "\r\n],}"} {
		d, err := Parse(File{Data: []byte(text)})
		if err != nil || len(d.entries[queues]) != 1 || !reflect.DeepEqual(decodeJSON[any](d.entries[queues][0].raw()), want) {
			t.Errorf("%q: got %v, %v", text, d, err)
		}
	}
}

func TestMalformedFiles(t *testing.T) {
	for text, want := range map[string]string{
		" ":                           "line 1, column 2: the file is empty",
		"[]":                          "must hold a JSON object",
		"{\n\"a\": 'secret'}":         "line 2, column 6: not JSON",
		`{"a": "secret`:               "truncated",
		"{} {}":                       "line 1, column 4: not JSON",
		"{\n  // secret\n}":           "line 2, column 3: not JSON: comments",
		"{\"é\": \"secret\xe9\"}":     "line 1, column 14: the text is not UTF-8",
		"\ufeff{\"a\": \"\xe9\"}":     "line 1, column 8: the text is not UTF-8",
		`{"a":[1,,]}`:                 "not JSON",
		strings.Repeat("[", 1e5):      "nested too deeply",
		`{"queues":[],"queues":[{}]}`: `"queues" is given more than once`,
		`{"queues":[` + strings.Repeat("0,", maxEntries+1) + `]}`:    "more than 1000000 entries",
		`{"queues":[` + strings.Repeat("0,", maxProblems+5) + `]}`:   "and more",
		`{"queues":[{"name":"` + strings.Repeat("a", 1<<20) + `"}]}`: "at most 1 MiB",
	} {
		d, err := Parse(File{Data: []byte(text)})
		if err == nil {
			err = d.Check(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.40q: got %.200v, want %s", text, err, want)
		}
	}
}

func TestLoadRecordKeepsStaleNodesFromUndoingAnImport(t *testing.T) {
	now := time.Now()
	r := loadRecord{Digests: []string{"new", "old"}, Time: now}
	before, after := now.Add(-time.Hour), now.Add(time.Hour)
	if !r.covers("new", after) || !r.covers("old", before) || r.covers("old", after) || r.covers("other", before) {
		t.Error("wrong decision")
	}
}

// rebuild decodes a value with this package's functions.
func rebuild(v value) any {
	switch {
	case v.isObject():
		object := map[string]any{}
		for key, child := range v.members() {
			object[key] = rebuild(child)
		}
		return object
	case v.isList():
		list := []any{}
		for child := range v.children {
			list = append(list, rebuild(child))
		}
		return list
	case v.isText():
		return v.text()
	}
	return decodeJSON[any](v.raw())
}

// FuzzParse checks that Parse agrees with encoding/json, and that planning fails only with problems.
func FuzzParse(f *testing.F) {
	shop, err := os.ReadFile("testdata/shop.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(shop)
	f.Add([]byte(`{"queues":[{"name":"\u00e9\\","vhost":"v","arguments":{"a":[1e3,{},null],}},],}`))
	f.Add([]byte("\xff\xfe{\x00}\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := Parse(File{Data: data})
		if err == nil {
			if json.Valid(data) && !reflect.DeepEqual(rebuild(d.roots[0]), decodeJSON[any](data)) {
				t.Errorf("read as %v", rebuild(d.roots[0]))
			}
			err = d.Check(t.Context())
		}
		if invalid, ok := errors.AsType[*Invalid](err); err != nil && (!ok || invalid.Problems[0].Line == 0) {
			t.Errorf("got %v, want problems with positions", err)
		}
	})
}
