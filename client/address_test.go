package client

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialRecognisesOtherProtocols(t *testing.T) {
	for greeting, want := range map[string]string{
		"AMQP\x00\x00\x09\x01":         "is an AMQP port; give the native address",
		"HTTP/1.1 400 Bad Request\r\n": "is an HTTP port; give the native address",
		"":                             "another protocol, give the native address",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			dialer := WithDialer(func(context.Context, string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() {
					defer far.Close()
					_, _ = far.Read(make([]byte, 4096))
					_, _ = io.WriteString(far, greeting)
				}()
				return near, nil
			})
			if _, err := StatusOf(ctx, "a:1", dialer); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("StatusOf, %q: %v", greeting, err)
			}
			_, err := Dial(ctx, []string{"a:1", "b:1"}, dialer)
			if retried := ctx.Err() != nil; err == nil || !strings.Contains(err.Error(), want) || retried != (greeting == "") {
				t.Errorf("Dial, %q: %v, retried: %v", greeting, err, retried)
			}
		})
	}
}

func TestDialRefusesAURLWithoutShowingItsPassword(t *testing.T) {
	_, err := Dial(t.Context(), []string{"amqp://user:secret@127.0.0.1:0/"})
	if !errors.Is(err, errNotNative) || strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}
}

func TestMalformedAddressFailsAtOnce(t *testing.T) {
	for _, address := range []string{"127.0.0.1", "127.0.0.1:99999", "127.0.0.1:1,127.0.0.1:2", "warren:/127.0.0.1:1"} {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		_, err := Dial(ctx, []string{address})
		cancel()
		if err == nil || errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), "HOST:PORT") {
			t.Errorf("%s: got %v, want the form of an address", address, err)
		}
	}
}
