package store

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

func sampleManifest() *Manifest {
	return &Manifest{State: []byte("state"), Segments: []Segment{{2, 1 << 26}, {5, 0}}, Queues: []Queue{
		{Number: 1, Last: 10, Count: 3, Bytes: 99, Sum: 1 << 63, NextFile: 4, Changes: []Change{{2, 1, 0}, {9, 3, 1 << 41}},
			Files: []File{{Number: 1, Length: 1000, Index: 900, Records: 9, Valid: 3, Live: []Extent{{32, 100}, {300, 400}}}}},
		{Number: 7, Last: 0, NextFile: 1},
	}}
}

func TestManifestRoundTrip(t *testing.T) {
	want := sampleManifest()
	in := bytes.NewReader(append(manifestBytes(want), "rest"...))
	got, err := ReadManifest(in)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if in.Len() != len("rest") {
		t.Errorf("got %d unread bytes, want 4", in.Len())
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(manifestBytes(sampleManifest())[manifestHeaderSize:])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := decodeManifest(body)
		if err != nil {
			if !errors.Is(err, ErrManifest) {
				t.Fatalf("got %v, want ErrManifest", err)
			}
			return
		}
		again, err := ReadManifest(bytes.NewReader(manifestBytes(m)))
		if err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("manifest did not round-trip: %v", err)
		}
	})
}

func FuzzRecord(f *testing.F) {
	r := Record{Sequence: 5, Hash: 7, ID: [2]uint64{1, 2}, Transient: true, Exchange: "e", RoutingKey: "key", Properties: []byte{0, 0}, Body: []byte("body")}
	f.Add(r.AppendFrame(nil)[frameHeaderSize:])
	r.Came, r.Expires, r.Priority, r.Deaths = -7, 9, 1, 2
	f.Add(r.AppendFrame(nil)[frameHeaderSize:])
	r.Body, r.Reference = nil, Reference{1, 2, 3}
	f.Add(r.AppendFrame(nil)[frameHeaderSize:])
	f.Fuzz(func(t *testing.T, payload []byte) {
		b := sealFrame(append(make([]byte, frameHeaderSize), payload...), 0)
		var r Record
		n, problem := DecodeStored(b, &r)
		if problem != "" {
			return
		}
		if n != len(b) || r.FrameSize() != int64(n) {
			t.Fatalf("decoded %d of %d bytes, FrameSize is %d", n, len(b), r.FrameSize())
		}
		var again Record
		if _, problem := DecodeStored(r.AppendFrame(nil), &again); problem != "" || !reflect.DeepEqual(r, again) {
			t.Fatalf("record did not round-trip: %s", problem)
		}
	})
}

func FuzzFrame(f *testing.F) {
	r := Record{Body: []byte("body")}
	f.Add(r.AppendFrame(nil))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var r Record
		DecodeFrame(b, &r)
		if p, problem := openFrame(b); problem == "" {
			readBlock(p)
		}
		readBlock(b)
	})
}

func readBlock(p []byte) {
	if _, _, problem := parseBlockHeader(p); problem == "" {
		decodeBlock(p, nil)
	}
}
