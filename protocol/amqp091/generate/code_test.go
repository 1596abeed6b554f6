package main

import (
	"bytes"
	"os"
	"testing"
)

// TestGeneratedCodeIsFresh checks that the committed files match methods.txt.
func TestGeneratedCodeIsFresh(t *testing.T) {
	text, err := os.ReadFile("../methods.txt")
	if err != nil {
		t.Fatal(err)
	}
	files, err := generate(string(text))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile("../" + name)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s does not match methods.txt (%v): run go generate ./protocol/amqp091", name, err)
		}
	}
}

func TestDescriptionErrorsNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"10 open C":                        `line 1: expected a class, or a method after a class: "10 open C"`,
		"class a 1\n\n10 open X":           `line 3: invalid sender "X": expected C, S or CS`,
		"class a 1\n10 open C name:string": `line 2: field "name:string" has an unknown type`,
		"class a x":                        `line 1: strconv.ParseUint: parsing "x": invalid syntax`,
	} {
		if _, err := parse(text); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
