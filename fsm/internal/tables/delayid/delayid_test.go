package delayid

import (
	"bytes"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
)

func TestOfCoversWhatNeedsAPermission(t *testing.T) {
	of := func(key string, value any, more []byte, user string) ID {
		p := tabletest.Properties(append(tabletest.Encode(Header, value), more...), 2)
		if user != "" {
			p[1] |= 1 << 4
			p = append(append(p, byte(len(user))), user...)
		}
		id, _ := Of(Header, key, p)
		return id
	}
	plain := of("k", "42", nil, "")
	for name, c := range map[string]struct {
		id   ID
		same bool
	}{
		"an integer":       {of("k", int8(42), nil, ""), true},
		"a wider integer":  {of("k", int64(42), nil, ""), true},
		"another header":   {of("k", "42", tabletest.Encode("h", "1"), ""), true},
		"another value":    {of("k", "43", nil, ""), false},
		"another key":      {of("l", "42", nil, ""), false},
		"another boundary": {of("2k", "4", nil, ""), false},
		"CC":               {of("k", "42", tabletest.Array("CC", "l"), ""), false},
		"BCC":              {of("k", "42", tabletest.Array("BCC", "l"), ""), false},
		"user_id":          {of("k", "42", nil, "alice"), false},
	} {
		if same := c.id == plain; same != c.same {
			t.Errorf("%s: got the same ID: %t, want %t", name, same, c.same)
		}
	}
	for _, value := range []any{nil, ""} {
		if id := of("k", value, nil, ""); id != (ID{}) {
			t.Errorf("%#v: got the ID %x, want none", value, id)
		}
	}
}

func FuzzOf(f *testing.F) {
	f.Add(tabletest.Properties(append(tabletest.Encode(CancelHeader, int32(7)), tabletest.Array("CC", "a")...), 2))
	f.Add([]byte{0xff, 0xff, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, properties []byte) {
		if _, ok := Of(CancelHeader, "k", properties); ok && !Cancels(properties) {
			t.Error("a publish names a message to cancel, but is no cancellation")
		}
	})
}

// A valid image encodes to the same bytes again, and leaves nothing behind with its queue.
func FuzzLoad(f *testing.F) {
	var seed Table
	in := Scope{Vhost: 1}
	seed.Put(in, Place{7, 3}, ID{1}, 5)
	seed.Put(in, Place{7, 2}, ID{2}, 0)
	images, origins := seed.View().Images()
	entries := images[0].Entries
	f.Add(entries, origins[0])
	f.Add(entries[1:], []byte{})
	f.Add(slices.Concat(entries, entries), []byte{})
	f.Fuzz(func(t *testing.T, entries, origins []byte) {
		var table Table
		if table.Load(in, &Image{Queue: 7, Entries: entries}, origins) {
			images, got := table.View().Images()
			if !bytes.Equal(images[0].Entries, entries) || !bytes.Equal(bytes.Trim(got[0], "\x00"), bytes.Trim(origins, "\x00")) {
				t.Error("the image changed")
			}
		}
		table.DeleteQueue(7)
		if table.Sum() != 0 || table.Len() != 0 || table.VhostBytes(1) != 0 || len(table.scopes) != 0 {
			t.Errorf("got %+v, want an empty table", table)
		}
	})
}

func TestCopiesLeaveInAnyOrder(t *testing.T) {
	in := Scope{Vhost: 1, Exchange: "x"}
	for _, order := range [][]uint64{{1, 2, 3}, {2, 1, 3}, {3, 2, 1}, {2, 3, 1}} {
		var table Table
		want := []Place{{1, 9}, {2, 9}, {3, 9}}
		for _, at := range want {
			table.Put(in, at, ID{1}, 0)
		}
		for n, queue := range order {
			if n == 1 {
				table.DeleteQueue(queue)
			} else {
				table.Remove(Place{queue, 9})
			}
			want = slices.DeleteFunc(want, func(p Place) bool { return p.Queue == queue })
			if got, _ := table.Find(in, ID{1}); !slices.Equal(got, want) {
				t.Errorf("order %v, without queue %d: got the copies %v, want %v", order, queue, got, want)
			}
		}
		if table.Sum() != 0 || len(table.scopes) != 0 {
			t.Errorf("order %v: got %+v, want an empty table", order, table)
		}
	}
}
