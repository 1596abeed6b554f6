package client

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

// logins records the SASL response of every hello, and returns a function that lists them.
func (f *fake) logins() func() []string {
	var seen []string
	f.rejectWith(func(t native.Type, payload []byte) native.Code {
		if h := new(native.Hello); t == native.TypeHello && native.Decode(payload, h) == nil {
			seen = append(seen, h.Mechanism+string(h.Response))
		}
		return native.OK
	})
	return func() []string {
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.Clone(seen)
	}
}

func TestTokenIsFetchedForEveryAttempt(t *testing.T) {
	f := startFake(t, 1)
	logins := f.logins()
	var calls atomic.Int64
	ctx, c, _ := connect(t, f, WithToken(func(context.Context) (string, error) {
		if n := calls.Add(1); n != 2 {
			return strconv.FormatInt(n, 10), nil
		}
		return "", io.ErrUnexpectedEOF
	}))
	f.dropAll()
	if err := c.PutVhost(ctx, "v"); err != nil {
		t.Fatal(err)
	}
	if got := logins(); got[0] != "PLAIN\x00\x001" || got[1] != "PLAIN\x00\x003" {
		t.Errorf("logins: %q", got)
	}
}

func TestTokenErrorFailsDial(t *testing.T) {
	_, err := Dial(t.Context(), startFake(t, 1).addrs(), WithToken(func(context.Context) (string, error) { return "", io.EOF }))
	if !errors.Is(err, io.EOF) || errors.Is(err, ErrNoLeader) {
		t.Errorf("got %v", err)
	}
}

func TestReconnectionUsesTheUpdatedSecret(t *testing.T) {
	f := startFake(t, 1)
	logins := f.logins()
	ctx, c, _ := connect(t, f, WithCredentials("u", "old"))
	if err := c.UpdateSecret(ctx, "new"); err != nil {
		t.Fatal(err)
	}
	f.dropAll()
	if err := c.PutVhost(ctx, "v"); err != nil {
		t.Fatal(err)
	}
	if got := logins(); got[len(got)-1] != "PLAIN\x00u\x00new" {
		t.Errorf("logins: %q", got)
	}
}

func TestDialRetriesALoginThatCannotBeVerifiedYet(t *testing.T) {
	f := startFake(t, 1)
	hellos := 0
	f.rejectWith(func(t native.Type, _ []byte) native.Code {
		hellos++
		if t == native.TypeHello && hellos < 3 {
			return native.NoLeader
		}
		return native.OK
	})
	if _, c, _ := connect(t, f, WithExternalAuth()); c.Err() != nil {
		t.Error(c.Err())
	}
}

func TestResentPublishThatIsRefusedHasAnUnknownOutcome(t *testing.T) {
	ctx, f, _, ch := setup(t, 1)
	f.mu.Lock()
	f.loseAfter, f.afterLoss = 1, func() { f.refuse, f.refuseCode = 1, native.AccessRefused }
	f.mu.Unlock()
	if _, err := ch.Publish(ctx, "", "q", Message{}); !errors.Is(err, ErrAccessRefused) || !errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
}

func TestOldServerIsNamedAsTheCause(t *testing.T) {
	for name, code := range map[string]native.Code{"response arrives": native.CommandInvalid, "response is lost": noResponse} {
		ctx, f, c, ch := setup(t, 1)
		f.rejectWith(func(t native.Type, _ []byte) native.Code {
			if t > native.TypeLimitPut {
				return code
			}
			return native.OK
		})
		err := c.PutUser(ctx, User{Name: "u"})
		if err == nil || !strings.Contains(err.Error(), "upgrade the server") || errors.Is(err, ErrNotImplemented) != (code != noResponse) {
			t.Errorf("%s: got %v", name, err)
		}
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Errorf("%s: publishing afterwards: %v", name, err)
		}
	}
}

func TestUnknownListKindIsRecognised(t *testing.T) {
	for text, want := range map[string]bool{
		"there is no list of 'users'; there are vhosts, exchanges, queues, bindings, consumers, " +
			"connections, policies, operator policies and limits": true,
		"the page does not fit in a frame of 65536 bytes": false,
	} {
		if isUnknownKind(&Error{native.PreconditionFailed, "PRECONDITION_FAILED - " + text}) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}
