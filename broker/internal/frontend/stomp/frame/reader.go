package frame

import (
	"bytes"
	"cmp"
	"io"
	"strconv"
	"strings"
)

// MaxHeaders limits the different headers of a frame.
const MaxHeaders = 1000

// The buffer of an idle connection is small, and that of a busy one is large. Sizes are in bytes.
const (
	minBuffer = 1 << 10
	maxBuffer = 32 << 10
)

// fewHeaders is the number of headers up to which a search finds duplicates faster than a map.
const fewHeaders = 32

// Reader reads frames. It allocates memory only for bytes that have arrived.
type Reader struct {
	// MaxHead limits a frame's command and headers, in bytes.
	MaxHead int
	// Lenient takes text with an invalid escape literally.
	Lenient bool
	// TrimValues removes the spaces after a header's colon, as in version 1.0.
	TrimValues bool

	source io.Reader
	buffer []byte // from the last read
	unread []byte // the end of buffer
	head   []byte
	inBody bool
	left   int64 // bytes of the body, or -1 if a NUL ends it
}

// NewReader returns a reader with the given MaxHead.
func NewReader(source io.Reader, maxHead int) *Reader {
	return &Reader{source: source, MaxHead: maxHead}
}

// HeadBytes returns the size of the current frame's command and headers, as far as they have arrived.
func (r *Reader) HeadBytes() int { return len(r.head) }

// fill waits until there is unread input.
func (r *Reader) fill() error {
	if len(r.unread) > 0 {
		return nil
	}
	size := cap(r.buffer)
	if len(r.buffer) == size {
		size *= 4
	} else if len(r.buffer) < size/32 {
		size /= 4
	}
	if size = min(max(size, minBuffer), maxBuffer); size != cap(r.buffer) {
		r.buffer, r.unread = make([]byte, size), nil
	}
	n, err := io.ReadAtLeast(r.source, r.buffer[:size], 1)
	r.buffer, r.unread = r.buffer[:n], r.buffer[:n]
	if err != nil { // the connection may be idle
		r.buffer, r.unread = nil, nil
	}
	return err
}

// Next reads a frame up to its body, and skips heartbeats. The previous body must have been read or
// skipped. After an [Error], f holds the valid headers.
func (r *Reader) Next(f *Frame) error {
	clear(f.Headers)
	*f, r.head = Frame{Headers: f.Headers[:0], Length: -1}, r.head[:0]
	if cap(r.head) > minBuffer {
		r.head, f.Headers = nil, nil
	}
	readErr := r.readHead()
	if readErr != nil && len(r.head) == 0 {
		r.head, f.Headers = nil, nil
	}
	if err := cmp.Or(readErr, r.parseHead(f)); err != nil {
		return err
	}
	// Other frames have no body, but clients copy a message's headers to its ACK.
	if text, ok := f.Lookup("content-length"); ok && (f.Command == "SEND" || f.Command == "MESSAGE" || f.Command == "ERROR") {
		length, err := strconv.ParseUint(strings.TrimSpace(text), 10, 63)
		if err != nil {
			return errorf("content-length is %.40q; it must be the number of bytes in the body", text)
		}
		f.Length = int64(length)
	}
	r.inBody, r.left = true, f.Length
	return nil
}

// readHead collects the lines up to the first empty one.
func (r *Reader) readHead() error {
	for !bytes.HasSuffix(r.head, []byte("\n\n")) && !bytes.HasSuffix(r.head, []byte("\n\r\n")) {
		if err := r.fill(); err != nil {
			return err
		}
		if len(r.head) == 0 {
			r.unread = bytes.TrimLeft(r.unread, "\r\n\x00")
		}
		line := r.unread
		if end := bytes.IndexByte(line, '\n'); end >= 0 {
			line = line[:end+1]
		}
		switch {
		case len(r.head)+len(line) > r.MaxHead:
			return errorf("the frame's headers exceed %d bytes; put large values in the body", r.MaxHead)
		case bytes.IndexByte(line, 0) >= 0:
			return errorf("a STOMP frame needs an empty line between its headers and the NUL byte that ends it")
		}
		r.head, r.unread = append(r.head, line...), r.unread[len(line):]
	}
	return nil
}

// parseHead parses the complete lines. It continues after a bad one, so that the error can name the
// frame's receipt.
func (r *Reader) parseHead(f *Frame) (err error) {
	command, lines, _ := strings.Cut(string(r.head[:bytes.LastIndexByte(r.head, '\n')+1]), "\n")
	f.Command = strings.ToUpper(strings.TrimSpace(strings.TrimPrefix(command, "\uFEFF")))
	var names map[string]bool // of the headers after the first few
	for line := range strings.Lines(lines) {
		line = strings.TrimSuffix(line[:len(line)-1], "\r")
		h, problem := r.parseHeader(line)
		first := Frame{Headers: f.Headers[:min(len(f.Headers), fewHeaders)]}
		switch {
		case line == "", problem != "" && err != nil:
		case problem != "" && (f.Command == "CONNECT" || f.Command == "STOMP"): // it may hold a password
			err = errorf("a header %s", problem)
		case problem != "":
			err = errorf("the header %.100q %s", line, problem)
		case first.Has(h.Name), names[h.Name]:
		case len(f.Headers) == MaxHeaders:
			return errorf("the frame has more than %d headers", MaxHeaders)
		default:
			if len(f.Headers) == fewHeaders {
				names = map[string]bool{}
			}
			if f.Headers = append(f.Headers, h); names != nil {
				names[h.Name] = true
			}
		}
	}
	return err
}

func (r *Reader) parseHeader(line string) (h Header, problem string) {
	name, value, found := strings.Cut(line, ":")
	if !found {
		return h, "has no colon; write NAME:VALUE, and an empty line before the body"
	}
	if r.TrimValues {
		value = strings.TrimLeft(value, " ")
	}
	name, validName := unescape(name)
	value, validValue := unescape(value)
	if !r.Lenient && (!validName || !validValue) {
		return h, `has an invalid escape; write a backslash as \\`
	}
	return Header{name, value}, ""
}

// unescape returns text unchanged if it is not valid.
func unescape(text string) (_ string, valid bool) {
	var b []byte
	for rest := text; ; {
		before, after, found := strings.Cut(rest, `\`)
		if !found {
			return string(b) + rest, true
		}
		kind := strings.Index(`nrc\`, after[:min(len(after), 1)])
		if after == "" || kind < 0 {
			return text, false
		}
		b, rest = append(append(b, before...), "\n\r:\\"[kind]), after[1:]
	}
}

// Body returns up to limit further bytes of the body, which are valid until the next call. It returns
// no bytes only once the frame is complete. limit must be positive.
func (r *Reader) Body(limit int) ([]byte, error) {
	if !r.inBody {
		return nil, nil
	}
	if err := r.fill(); err != nil {
		return nil, err
	}
	piece := r.unread[:min(len(r.unread), limit)]
	if r.left >= 0 {
		piece = piece[:min(int64(len(piece)), r.left)]
		r.left -= int64(len(piece))
	} else if end := bytes.IndexByte(piece, 0); end >= 0 {
		piece = piece[:end]
	}
	if len(piece) == 0 && r.unread[0] != 0 {
		return nil, errorf("no NUL byte follows the body; content-length must count its bytes, not its characters")
	}
	r.unread, r.inBody = r.unread[max(len(piece), 1):], len(piece) > 0
	return piece, nil
}

// SkipBody reads the rest of the frame, which may have up to limit bytes.
func (r *Reader) SkipBody(limit int64) error {
	for skipped := int64(0); skipped <= limit && r.left <= limit; {
		piece, err := r.Body(maxBuffer)
		if len(piece) == 0 {
			return err
		}
		skipped += int64(len(piece))
	}
	return errorf("the frame's body exceeds %d bytes", limit)
}
