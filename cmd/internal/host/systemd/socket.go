package systemd

import (
	"net"
	"os"
	"strings"
	"time"
	"unicode"
)

const (
	socketVariable = "NOTIFY_SOCKET"
	sendTimeout    = time.Second
	maxStatusBytes = 1024 // systemd drops messages above 4 KiB
)

// Socket is the path of systemd's notification socket, or its abstract name after an @.
type Socket string

// TakeSocket returns the socket that systemd has given to this process, or "". It removes the
// variable from the environment, so that child processes do not report as the service.
func TakeSocket() Socket {
	socket := os.Getenv(socketVariable)
	_ = os.Unsetenv(socketVariable) // fails only for an invalid name
	return Socket(socket)
}

// Send sends one message. It connects each time, because systemd may have been re-executed.
func (s Socket) Send(message string) error {
	c, err := net.Dial("unixgram", string(s))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err = c.Write([]byte(message))
	return err
}

// statusLine returns the assignment of a status. systemd requires one line of valid UTF-8.
func statusLine(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxStatusBytes)], "")
	return "STATUS=" + strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text) + "\n"
}
