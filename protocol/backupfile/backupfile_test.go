package backupfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func headerFor(export []byte) Header {
	return Header{Created: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), Release: "v1", Cluster: "c", Node: "n1",
		Index: 7, FeatureLevel: 4, Messages: 2, ExportBytes: uint64(len(export))}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func encode(t testing.TB, export []byte) []byte {
	var file bytes.Buffer
	w, err := NewWriter(&file, headerFor(export))
	for part := range slices.Chunk(export, 100_003) {
		_, failed := w.Write(part)
		err = errors.Join(err, failed)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func decode(file []byte) ([]byte, error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func wantError(t *testing.T, file []byte, kind error, text string) {
	t.Helper()
	if _, err := decode(file); !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q with %q", err, kind, text)
	}
}

func TestRoundTrip(t *testing.T) {
	for _, size := range []int{0, 1, maxPayloadBytes - 1, maxPayloadBytes, maxPayloadBytes + 1, 3 * maxPayloadBytes} {
		export := randomBytes(size)
		file := encode(t, export)
		r, err := NewReader(iotest.DataErrReader(iotest.HalfReader(bytes.NewReader(file))))
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err != nil || r.Err() != nil || !bytes.Equal(got, export) || r.Header != headerFor(export) ||
			r.Offset() != uint64(len(file)) {
			t.Errorf("%d bytes: read %d up to offset %d, header %+v, error %v", size, len(got), r.Offset(), r.Header, err)
		}
	}
}

func TestEveryTruncationIsReported(t *testing.T) {
	file := encode(t, randomBytes(100))
	wantError(t, nil, ErrNotBackup, "it is empty")
	for n := 1; n < len(file); n++ {
		wantError(t, file[:n], ErrTruncated, fmt.Sprintf("after %d bytes", n))
	}
}

func TestEveryFlippedBitIsReported(t *testing.T) {
	export := randomBytes(100)
	file := encode(t, export)
	end := len(file) - headBytes - 32
	starts := []int{len(magic), preambleBytes, end - headBytes - len(export), end}
	for bit := range 8 * len(file) {
		changed := slices.Clone(file)
		changed[bit/8] ^= 1 << (bit % 8)
		if next, _ := slices.BinarySearch(starts, bit/8+1); next == 0 {
			wantError(t, changed, ErrNotBackup, "")
		} else {
			wantError(t, changed, ErrCorrupt, fmt.Sprintf("at offset %d:", starts[next-1]))
		}
	}
}

func TestMisplacedFramesAreReported(t *testing.T) {
	const size = headBytes + maxPayloadBytes
	file, other := encode(t, randomBytes(2*maxPayloadBytes)), encode(t, make([]byte, 2*maxPayloadBytes))
	end := len(file) - headBytes - 32
	at := end - 2*size
	start, first, second, trailer := file[:at], file[at:at+size], file[at+size:end], file[end:]
	offset := func(n int) string { return fmt.Sprintf("at offset %d:", n) }
	wantError(t, slices.Concat(start, second, first, trailer), ErrCorrupt, offset(at))
	wantError(t, slices.Concat(start, first, first, trailer), ErrCorrupt, offset(at+size))
	wantError(t, slices.Concat(start, first, trailer), ErrCorrupt, offset(at+size))
	wantError(t, slices.Concat(start, other[at:at+size], second, trailer), ErrCorrupt, "SHA-256")
	wantError(t, slices.Concat(file, []byte("\n")), ErrCorrupt, offset(len(file))+" more data")
}

func TestOtherFilesAreIdentified(t *testing.T) {
	for start, want := range map[string]string{
		"\x1f\x8b\x08\x00":                  "gzip",
		"\x28\xb5\x2f\xfd":                  "zstd",
		"\xff\xfeW\x00A\x00R\x00":           "UTF-16",
		"\ufeff\r\n{\"rabbit_version\": 1}": "warren definitions import",
		"hello":                             "not a Warren backup",
	} {
		wantError(t, []byte(start), ErrNotBackup, want)
	}
	wantError(t, preamble(formatVersion+1), ErrNewer, "format 2")
}

func TestAbortedBackupGivesItsCause(t *testing.T) {
	var file bytes.Buffer
	export := randomBytes(2 * maxPayloadBytes)
	w, _ := NewWriter(&file, headerFor(export))
	w.Write(export[:maxPayloadBytes+5])
	err := w.Close()
	if err == nil {
		t.Fatal("Close accepted half of the export")
	}
	w.Abort(err)
	wantError(t, file.Bytes(), ErrAborted, err.Error())
}

func TestReadErrorIsNotTakenForTheEnd(t *testing.T) {
	file, failure := encode(t, randomBytes(100)), errors.New("input/output error")
	for _, n := range []int{len(file) - 1, len(file)} {
		r, err := NewReader(io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(failure)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(r); err != failure || r.Err() != failure {
			t.Errorf("after %d of %d bytes: got %v and %v", n, len(file), err, r.Err())
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encode(f, nil))
	f.Add(encode(f, randomBytes(50)))
	f.Add(preamble(formatVersion + 1))
	f.Fuzz(func(t *testing.T, input []byte) {
		// Random bytes rarely pass the checksums, so also use them as the payloads of valid frames.
		var framed bytes.Buffer
		w, _ := NewWriter(&framed, Header{ExportBytes: 8})
		for part := range bytes.SplitSeq(input, []byte{0}) {
			if len(part) > 0 {
				w.frame = append(w.frame, part[1:]...)
				w.flush(frameKind(part[0]))
			}
		}
		for _, file := range [][]byte{input, framed.Bytes()} {
			kinds := []error{nil, ErrNotBackup, ErrNewer, ErrTruncated, ErrCorrupt, ErrAborted}
			if _, err := decode(file); !slices.ContainsFunc(kinds, func(k error) bool { return errors.Is(err, k) }) {
				t.Fatalf("unexpected error: %v", err)
			}
		}
		if got, err := decode(encode(t, input)); err != nil || !bytes.Equal(got, input) {
			t.Fatalf("round trip: %v", err)
		}
	})
}
