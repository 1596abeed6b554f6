package cluster

import (
	"bytes"
	"testing"
)

func FuzzReply(f *testing.F) {
	var b bytes.Buffer
	if err := writeMessage(&b, &reply{Term: 1}, &replyExtension{Incomplete: true}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var r reply
		_ = readMessage(bytes.NewReader(data), &r, &r.extension)
		var q request
		_ = readMessage(bytes.NewReader(data), &q, &q.extension)
	})
}
