package proctest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// AwaitSTOMP waits until guest can log in at a STOMP address. A new cluster first has to raise its
// feature level.
func AwaitSTOMP(t testing.TB, address string) {
	t.Helper()
	const patience = 2 * time.Minute
	Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Eventually(t, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		Must(t, conn.SetDeadline(time.Now().Add(patience)))
		_, _ = conn.Write([]byte("CONNECT\nlogin:guest\npasscode:guest\n\n\x00")) // the read reports a failure
		answer, err := bufio.NewReader(conn).ReadString(0)
		if !strings.HasPrefix(answer, "CONNECTED\n") {
			return errors.Join(err, fmt.Errorf("CONNECT got %q", answer))
		}
		return nil
	})
}
