package amqp10

import "math"

// Append appends the encoding of p.
func Append[P Composite](b []byte, p P) []byte {
	f := fields{encoding: true, b: b}
	visit(&f, p)
	return EndCompound(f.b, f.start, f.count)
}

// Decode sets all fields of p from v.
func Decode[P Composite](v Value, p P) error {
	f := fields{b: v}
	visit(&f, p)
	return f.err
}

// anyKind allows a field of every type.
const anyKind Kind = 0

// fields encodes or decodes the fields of a composite.
type fields struct {
	encoding bool
	b        []byte // the output, or the remaining input
	name     string
	start    int // see BeginCompound
	count    int // fields so far
	err      error
}

func (f *fields) begin(d Descriptor, name string) *fields {
	switch v := Value(f.b); {
	case f.encoding:
		f.b, f.start = BeginCompound(d.Append(f.b), List)
	case v.Descriptor() != d || v.Content().Kind() != List:
		f.b, f.err = nil, Errorf(DecodeError, "expected a list that is described as %s", name)
	default:
		_, f.b = v.Content().items()
	}
	f.name = name
	return f
}

func (f *fields) put(b []byte) *fields {
	f.b = b
	f.count++
	return f
}

// take returns the next field, or nil if it is null or invalid. Strings and symbols are
// interchangeable, and so are the unsigned types.
func (f *fields) take(k Kind) (v Value) {
	f.count++
	if len(f.b) == 0 {
		return nil
	}
	v, f.b = next(f.b)
	switch got := v.Kind(); {
	case got == Null:
	case got == k, k == anyKind, v.IsText() && (k == String || k == Symbol):
		return v
	case min(got, k) >= Ubyte && max(got, k) <= Ulong && v.Number() <= math.MaxUint64>>(64-8*width(kinds[k].codes[0])):
		return v
	default:
		f.mismatch(k, got)
	}
	return nil
}

func (f *fields) mismatch(want, got Kind) {
	if f.err == nil {
		f.err = Errorf(DecodeError, "field %d of %s has type %s, expected %s", f.count, f.name, got, want)
	}
}

func (f *fields) value(k Kind, p *Value) *fields {
	if f.encoding {
		return f.put(appendValue(f.b, *p))
	}
	*p = f.take(k)
	return f
}

func (f *fields) skip(n int) *fields {
	for range n {
		f.value(anyKind, new(Value))
	}
	return f
}

func (f *fields) text(k Kind, p *string) *fields {
	if f.encoding {
		return f.put(AppendBytes(f.b, k, *p))
	}
	*p = string(f.take(k).Bytes())
	return f
}

func (f *fields) bool(p *bool) *fields {
	if f.encoding {
		return f.put(append(f.b, Boolean(*p)...))
	}
	*p = f.take(Bool).Number() != 0
	return f
}

func (f *fields) optional(k Kind, p *Optional) *fields {
	switch {
	case f.encoding && p.Set:
		return f.put(AppendNumber(f.b, k, uint64(p.N)))
	case f.encoding:
		return f.skip(1)
	}
	v := f.take(k)
	*p = Optional{uint32(v.Number()), v != nil}
	return f
}

// uint handles a mandatory field.
func (f *fields) uint(p *uint32) *fields {
	o := Some(*p)
	f.optional(Uint, &o)
	if !o.Set {
		f.mismatch(Uint, Null)
	}
	*p = o.N
	return f
}
