package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Size limits of the publish command, in bytes.
const (
	maxLine = 16 << 20  // one line of standard input, excluding the line ending
	maxBody = 512 << 20 // one message in the native protocol
)

// bodies returns the bodies to publish, in order. Each is valid until the next is requested.
func (p *publish) bodies(stdin io.Reader) (iter.Seq2[[]byte, error], error) {
	var body []byte
	var err error
	switch {
	case p.Body != nil:
		body = []byte(*p.Body)
	case p.File == "":
		return inputLines(stdin), nil
	case p.File == "-":
		body, err = readStream(stdin, maxBody)
	default:
		body, err = readBodyFile(p.File)
	}
	if err != nil {
		return nil, fmt.Errorf("--file %s: %w", p.File, err)
	}
	return func(yield func([]byte, error) bool) {
		for range p.Count {
			if !yield(body, nil) {
				return
			}
		}
	}, nil
}

// readBodyFile checks the size of a file before it reads it.
func readBodyFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case info.Size() > maxBody:
		return nil, fmt.Errorf("%d bytes exceed the limit of %d MiB for a message", info.Size(), maxBody>>20)
	case info.Mode().IsRegular():
		return os.ReadFile(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readStream(f, maxBody)
}

// readStream reads input of unknown size. It reads in chunks and joins them only at the end, so
// that refusing endless input takes little more than limit bytes of memory.
func readStream(in io.Reader, limit int) ([]byte, error) {
	var chunks [][]byte
	for total := 0; ; {
		chunk := make([]byte, 1<<20)
		n, err := io.ReadFull(in, chunk)
		chunks, total = append(chunks, chunk[:n]), total+n
		switch {
		case total > limit:
			return nil, fmt.Errorf("the input exceeds the limit of %d MiB for a message", limit>>20)
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			return bytes.Join(chunks, nil), nil
		case err != nil:
			return nil, err
		}
	}
}

// inputLines yields the lines of standard input without their LF or CRLF.
func inputLines(in io.Reader) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		lines := bufio.NewScanner(decodeBOM(in))
		lines.Buffer(nil, maxLine+len("\r\n"))
		number := 1
		for ; lines.Scan() && len(lines.Bytes()) <= maxLine; number++ {
			if !yield(lines.Bytes(), nil) {
				return
			}
		}
		switch err := lines.Err(); {
		case errors.Is(err, bufio.ErrTooLong) || len(lines.Bytes()) > maxLine:
			yield(nil, fmt.Errorf("line %d of standard input is longer than %d MiB; use --file for a larger message", number, maxLine>>20))
		case err != nil:
			yield(nil, fmt.Errorf("line %d of standard input: %w", number, err))
		}
	}
}

// decodeBOM drops a byte order mark and converts UTF-16 to UTF-8. Other input is unchanged.
func decodeBOM(in io.Reader) io.Reader {
	buffered := bufio.NewReader(in)
	first, err := buffered.Peek(1)
	switch {
	case errors.Is(err, io.EOF):
		return bytes.NewReader(nil) // do not read again, because a terminal reports EOF only once
	case err != nil || first[0] < 0xef:
		return buffered // no byte order mark; the decoder would delay a first line shorter than three bytes
	}
	return transform.NewReader(buffered, unicode.BOMOverride(transform.Nop))
}
