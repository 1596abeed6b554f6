package amqp10

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"time"
)

// JSON returns a value in the notation of [BodyView], or null if that would be disproportionately long.
func (v Value) JSON() []byte {
	w := jsonWriter{in: v, limit: maxViewBytes(len(v))}
	if w.value(0) != nil {
		return []byte("null")
	}
	return w.out
}

// maxViewBytes bounds the output for an input. Only arrays of zero-width elements and deeply nested
// map keys need more.
func maxViewBytes(input int) int { return 16*input + 256 }

var (
	errViewFull  = Errorf(ResourceLimitExceeded, "the decoded value is too long")
	errMalformed = Errorf(DecodeError, "a value is malformed")
)

// jsonWriter converts values that have not been validated, and may be cut off. After an error, out
// holds what preceded it. Every value adds to out, so limit also bounds the time.
type jsonWriter struct {
	in, out []byte
	limit   int
}

func (w *jsonWriter) put(s string) { w.out = append(w.out, s...) }

// take consumes n bytes, or as many as there are.
func (w *jsonWriter) take(n uint64) (b []byte, err error) {
	if n > uint64(len(w.in)) {
		n, err = uint64(len(w.in)), errTruncated
	}
	b, w.in = w.in[:n], w.in[n:]
	return b, err
}

// constructor consumes a constructor and its descriptors, and returns the outermost of those.
func (w *jsonWriter) constructor() (code byte, d Descriptor, err error) {
	start := w.in
	for len(w.in) > 0 && w.in[0] == codeDescribed {
		if _, w.in, err = Split(w.in[1:]); err != nil {
			return 0, 0, err
		}
	}
	b, err := w.take(1)
	if err != nil {
		return 0, 0, err
	}
	return b[0], Value(start).Descriptor(), nil
}

// sized consumes the content of a binary, string or symbol, as far as the limit allows.
func (w *jsonWriter) sized(code byte) ([]byte, error) {
	size, err := w.take(uint64(width(code)))
	if err != nil {
		return nil, err
	}
	b, err := w.take(unsigned(size))
	if space := max(w.limit-len(w.out), 0); len(b) > space {
		return b[:space], errViewFull
	}
	return b, err
}

func (w *jsonWriter) value(depth int) error {
	code, _, err := w.constructor()
	if err != nil {
		return err
	}
	return w.content(code, depth)
}

// content writes what follows a constructor.
func (w *jsonWriter) content(code byte, depth int) (err error) {
	var b []byte
	var end string
	switch kind := kindOf[code]; {
	case kind == 0 || depth > maxDepth:
		return errMalformed
	case kind == Map:
		w.put("{")
		end, err = "}", w.elements(code, depth+1)
	case kind == List || kind == Array:
		w.put("[")
		end, err = "]", w.elements(code, depth+1)
	case kind == Binary:
		b, err = w.sized(code)
		w.out, end = base64.StdEncoding.AppendEncode(append(w.out, '"'), b), `"`
	case kind == String || kind == Symbol:
		if b, err = w.sized(code); err != nil {
			b = trimPartialRune(b)
		}
		w.out, end = appendEscaped(append(w.out, '"'), string(b)), `"`
	default:
		if b, err = w.take(uint64(width(code))); err == nil {
			w.out = appendScalar(w.out, append(Value{code}, b...))
		}
	}
	if err != nil {
		return err
	}
	w.put(end)
	if len(w.out) > w.limit {
		return errViewFull
	}
	return nil
}

// elements adds the elements of a list, map or array to the JSON array or object that is open.
func (w *jsonWriter) elements(code byte, depth int) error {
	kind, n := kindOf[code], width(code)
	head, err := w.take(uint64(2 * n))
	if err != nil {
		return err
	}
	size, count, available := unsigned(head[:n]), unsigned(head[n:]), len(w.in)+n
	if kind == Array && (count > 0 || size > uint64(n)) {
		code, _, err = w.constructor()
	}
	for i := uint64(0); i < count && err == nil; i++ {
		if last := w.out[len(w.out)-1]; last != '[' && last != '{' && last != ':' {
			w.put(",")
		}
		switch {
		case kind == Array:
			err = w.content(code, depth)
		case kind == Map && i%2 == 0:
			err = w.key(depth)
		default:
			err = w.value(depth)
		}
	}
	if err == nil && (uint64(available-len(w.in)) != size || kind == Map && count%2 != 0) {
		return errMalformed
	}
	return err
}

// key writes a map's key, which JSON requires to be a string.
func (w *jsonWriter) key(depth int) error {
	start := len(w.out)
	if err := w.value(depth); err != nil {
		return err
	}
	if w.out[start] != '"' {
		w.out = appendQuoted(w.out[:start], string(w.out[start:]))
	}
	w.put(":")
	return nil
}

// appendScalar appends a value of fixed width.
func appendScalar(b []byte, v Value) []byte {
	switch n, u := v.Number(), []byte(v[1:]); v.Kind() {
	case Bool:
		return strconv.AppendBool(b, n != 0)
	case Ubyte, Ushort, Uint, Ulong:
		return strconv.AppendUint(b, n, 10)
	case Byte, Short, Int, Long:
		return strconv.AppendInt(b, int64(n), 10)
	case Float:
		return appendFloat(b, float64(math.Float32frombits(uint32(n))), 32)
	case Double:
		return appendFloat(b, math.Float64frombits(n), 64)
	case Decimal:
		return fmt.Appendf(b, `"decimal:%x"`, u)
	case Char:
		return appendQuoted(b, string(rune(n)))
	case Timestamp:
		return appendQuoted(b, time.UnixMilli(int64(n)).UTC().Format(time.RFC3339Nano))
	case UUID:
		return fmt.Appendf(b, `"%x-%x-%x-%x-%x"`, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
	}
	return append(b, "null"...)
}

func appendFloat(b []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return fmt.Appendf(b, `"%v"`, f)
	}
	return strconv.AppendFloat(b, f, 'g', -1, bits)
}

func appendQuoted(b []byte, s string) []byte { return append(appendEscaped(append(b, '"'), s), '"') }

// appendEscaped appends the inside of a JSON string. It replaces invalid UTF-8.
func appendEscaped(b []byte, s string) []byte {
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, `\n`...)
		case r < ' ':
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = append(b, string(r)...)
		}
	}
	return b
}
