package management

import (
	"bytes"
	"encoding/json"
)

// countValues returns the number of values in a JSON text, which may be invalid, without allocating. It
// stops with ok false above maxValues or maxContainers.
func countValues(text []byte) (n int, ok bool) {
	n, containers := 1, 0
	for r := (valueReader{text}); len(r.rest) > 0; {
		if r.rest[0] == '"' {
			r.quoted()
			continue
		}
		switch r.take(1)[0] {
		case ',':
			n++
		case '[', '{':
			containers++
			if !r.closes() {
				n++
			}
		}
		if n > maxValues || containers > maxContainers {
			return n, false
		}
	}
	return n, true
}

// valueReader decodes valid JSON like a json.Decoder with UseNumber, but refuses repeated keys, and does
// not copy the text into a growing buffer.
type valueReader struct{ rest []byte }

func (r *valueReader) skipSeparators() { r.rest = bytes.TrimLeft(r.rest, " \t\r\n,:") }

// closes consumes the end of an array or object, if that is next.
func (r *valueReader) closes() bool {
	r.skipSeparators()
	if len(r.rest) == 0 || r.rest[0] != ']' && r.rest[0] != '}' {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

func (r *valueReader) take(n int) (taken []byte) {
	taken, r.rest = r.rest[:n], r.rest[n:]
	return taken
}

// quoted consumes a string, and returns it with its quotes.
func (r *valueReader) quoted() []byte {
	end := 1
	for ; end < len(r.rest) && r.rest[end] != '"'; end++ {
		if r.rest[end] == '\\' {
			end++
		}
	}
	return r.take(min(end+1, len(r.rest)))
}

func (r *valueReader) text() (text string) {
	raw := r.quoted()
	if bytes.IndexByte(raw, '\\') < 0 {
		return string(raw[1 : len(raw)-1])
	}
	_ = json.Unmarshal(raw, &text) // the syntax is valid
	return text
}

// value consumes a member of an array or object.
func (r *valueReader) value() (any, error) {
	r.skipSeparators()
	switch r.rest[0] {
	case '"':
		return r.text(), nil
	case '{':
		return r.object()
	case '[':
		return r.array()
	}
	switch word := r.take(bytes.IndexAny(r.rest, " \t\r\n,]}")); word[0] {
	case 'n':
		return nil, nil
	case 't', 'f':
		return word[0] == 't', nil
	default:
		return json.Number(word), nil
	}
}

func (r *valueReader) array() ([]any, error) {
	list := []any{}
	r.take(1)
	for !r.closes() {
		v, err := r.value()
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

func (r *valueReader) object() (o object, err error) {
	o = object{}
	r.take(1)
	for !r.closes() {
		key := r.text()
		if _, repeated := o[key]; repeated {
			return nil, badRequest("key %.60q is given more than once", key)
		}
		if o[key], err = r.value(); err != nil {
			return nil, err
		}
	}
	return o, nil
}
