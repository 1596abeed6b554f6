package amqp10

// AppendNumber appends a value of which [Value.Number] returns n.
func AppendNumber(b []byte, k Kind, n uint64) []byte {
	code := kinds[k].codes[0]
	switch {
	case k == Bool:
		return append(b, codeFalse-byte(min(n, 1)))
	case (k == Uint || k == Ulong) && n <= 0xff:
		code = kinds[k].codes[1]
	}
	return appendUnsigned(append(b, code), width(code), n)
}

func appendUnsigned(b []byte, bytes int, n uint64) []byte {
	for bytes--; bytes >= 0; bytes-- {
		b = append(b, byte(n>>(8*bytes)))
	}
	return b
}

// AppendBytes appends a binary, a string, a symbol or a UUID of 16 bytes.
func AppendBytes[T ~string | ~[]byte](b []byte, k Kind, content T) []byte {
	code := kinds[k].codes[0]
	if k == UUID {
		return append(append(b, code), content...)
	}
	if len(content) <= 0xff {
		code = kinds[k].codes[1]
	}
	return append(appendUnsigned(append(b, code), width(code), uint64(len(content))), content...)
}

// BeginCompound starts a list, map or array. The caller appends its elements from index start on,
// and calls [EndCompound].
func BeginCompound(b []byte, k Kind) (_ []byte, start int) {
	b = append(b, kinds[k].codes[0], 0, 0, 0, 0, 0, 0, 0, 0)
	return b, len(b)
}

// EndCompound completes a value with count elements. A map's keys count too.
func EndCompound(b []byte, start, count int) []byte {
	be.PutUint32(b[start-8:], uint32(len(b)-start+4))
	be.PutUint32(b[start-4:], uint32(count))
	return b
}

func appendValue(b []byte, v Value) []byte {
	if len(v) == 0 {
		return append(b, codeNull)
	}
	return append(b, v...)
}

// Number returns a value as [AppendNumber] encodes it.
func (k Kind) Number(n uint64) Value { return AppendNumber(nil, k, n) }

// Text returns a value as [AppendBytes] encodes it.
func (k Kind) Text(s string) Value { return AppendBytes(nil, k, s) }

// Boolean returns true or false.
func Boolean(yes bool) Value {
	if yes {
		return Value{codeTrue}
	}
	return Value{codeFalse}
}

// Of returns a list of the elements, or a map of alternating keys and values.
func (k Kind) Of(elements ...Value) Value {
	b, start := BeginCompound(nil, k)
	for _, e := range elements {
		b = appendValue(b, e)
	}
	return EndCompound(b, start, len(elements))
}

// Array returns an array of binaries, strings or symbols, or of lists or maps that [Kind.Of] made.
func (k Kind) Array(elements ...Value) Value {
	b, start := BeginCompound(nil, Array)
	b = append(b, kinds[k].codes[0])
	for _, e := range elements {
		content := e[1+width(e[0]):]
		b = append(be.AppendUint32(b, uint32(len(content))), content...)
	}
	return EndCompound(b, start, len(elements))
}
