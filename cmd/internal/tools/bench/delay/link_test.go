package delay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLinkDeliversEverythingBeforeItCloses(t *testing.T) {
	sent := make([]byte, 4*readBytes)
	rand.Read(sent)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	node, front := listen(t), listen(t)
	defer node.Close()
	stop := Link(front, node.Addr().String(), time.Millisecond)
	defer stop()
	tasks.Go(func() {
		if c, err := node.Accept(); err == nil {
			_, _ = io.CopyN(c, c, int64(len(sent)))
			_ = c.Close()
		}
	})
	c, err := net.Dial("tcp", front.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	tasks.Go(func() { _, _ = c.Write(sent) })
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the echo differs: %d of %d bytes, %v", len(got), len(sent), err)
	}
}
