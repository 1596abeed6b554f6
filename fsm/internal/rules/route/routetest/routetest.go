// Package routetest provides reference matchers and random headers for tests of routing.
package routetest

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
)

// TopicMatches is the reference definition of topic matching. It takes exponential time.
func TopicMatches(pattern, key string) bool { return wordsMatch(words(pattern), words(key)) }

func wordsMatch(pattern, key []string) bool {
	switch {
	case len(pattern) == 0:
		return len(key) == 0
	case pattern[0] == "#":
		return wordsMatch(pattern[1:], key) || len(key) > 0 && wordsMatch(pattern, key[1:])
	case len(key) == 0:
		return false
	}
	return (pattern[0] == "*" || pattern[0] == key[0]) && wordsMatch(pattern[1:], key[1:])
}

func words(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}

// HeadersMatch is the reference definition of headers matching, for valid arguments.
func HeadersMatch(arguments, properties []byte) bool {
	wanted, _ := table.Parse(arguments, nil)
	headers, mode := table.Headers(properties, nil), "all"
	if f := table.Find(wanted, "x-match"); f != nil {
		mode = string(f.Value)
	}
	asked, met := 0, 0
	for _, want := range wanted {
		if want.Name == "x-match" || strings.HasPrefix(want.Name, "x-") && !strings.HasSuffix(mode, "-with-x") {
			continue
		}
		asked++
		if have := table.Find(headers, want.Name); have != nil && (want.Tag == 'V' || want.Equal(have)) {
			met++
		}
	}
	if strings.HasPrefix(mode, "any") {
		return met > 0
	}
	return met == asked
}

// EncodedValues has every type of value, with equal values in different encodings.
var EncodedValues = []string{
	"V", "S\x00\x00\x00\x011", "b\x01", "t\x01", "S\x00\x00\x00\x00", "x\x00\x00\x00\x011", "t\x02", "t\x00",
	"B\x01", "s\x00\x01", "u\x00\x01", "I\x00\x00\x00\x01", "i\x00\x00\x00\x01", // 1
	"l\x00\x00\x00\x00\x00\x00\x00\x01", "L\x00\x00\x00\x00\x00\x00\x00\x01", "T\x00\x00\x00\x00\x00\x00\x00\x01",
	"b\xff", "s\xff\xff", "I\xff\xff\xff\xff", "L\xff\xff\xff\xff\xff\xff\xff\xff", // -1
	"B\xff", "u\x00\xff", "u\xff\xff", "i\xff\xff\xff\xff", "b\x00",
	"f\x3f\x80\x00\x00", "d\x3f\xf0\x00\x00\x00\x00\x00\x00", // 1.0
	"f\x3d\xcc\xcc\xcd", "d\x3f\xb9\x99\x99\x99\x99\x99\x9a", // 0.1, which differs by width
	"f\x00\x00\x00\x00", "f\x80\x00\x00\x00", "d\x80\x00\x00\x00\x00\x00\x00\x00", // 0 and -0
	"f\x7f\x80\x00\x00", "d\x7f\xf0\x00\x00\x00\x00\x00\x00", // infinity
	"f\x7f\xc0\x00\x00", "d\x7f\xf8\x00\x00\x00\x00\x00\x00", // NaN
	"D\x00\x00\x00\x00\x01", "D\x01\x00\x00\x00\x0a", "A\x00\x00\x00\x00", "F\x00\x00\x00\x00",
	"A\x00\x00\x00\x02b\x01", "A\x00\x00\x00\x02B\x01", "F\x00\x00\x00\x03\x01aV", "F\x00\x00\x00\x04\x01ab\x01",
}

// Tables draws field tables from so few names and values that many of them match.
type Tables struct {
	intN          func(n int) int
	names, values []string
}

// NewTables returns a generator that draws its numbers in [0, n) from intN.
func NewTables(intN func(n int) int) Tables {
	d := Tables{intN: intN, values: []string{"V"}}
	d.names = strings.Split("a,x-a,ab,,b,c,d,e,f,g,h,i", ",")[:2+intN(11)]
	for range 1 + intN(4) {
		d.values = append(d.values, d.oneOf(EncodedValues...))
	}
	return d
}

func (d Tables) oneOf(list ...string) string { return list[d.intN(len(list))] }

// Fields returns up to limit fields, whose names may repeat.
func (d Tables) Fields(limit int) (b []byte) {
	for range d.intN(limit + 1) {
		name := d.oneOf(d.names...)
		b = append(append(b, byte(len(name))), name+d.oneOf(d.values...)...)
	}
	return b
}

// Arguments returns valid arguments of a headers binding.
func (d Tables) Arguments() []byte {
	b := d.Fields(5)
	for range d.intN(3) {
		b = append(b, tabletest.Encode("x-match", d.oneOf("all", "all-with-x", "all", "any", "any-with-x"))...)
	}
	return b
}
