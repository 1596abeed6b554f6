package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/ratelog"
)

// keyCheckInterval is how often Encryption.Keys is called.
const keyCheckInterval = time.Second

// Encryption configures the encryption of gossip. Encrypted messages are always accepted.
type Encryption struct {
	Keys     func() [][]byte // returns the current AES keys; the first one encrypts
	Send     bool            // outgoing messages are encrypted
	Require  bool            // incoming messages must be encrypted
	Mismatch string          // explains a message with another key; "" if the keys come from a file
}

func (e *Encryption) configure(mc *memberlist.Config) error {
	mc.Keyring = new(memberlist.Keyring)
	mc.GossipVerifyOutgoing, mc.GossipVerifyIncoming = e.Send, e.Require
	return setKeys(mc.Keyring, e.Keys())
}

// setKeys makes ring hold exactly keys. It changes nothing if one of them is invalid, and never
// leaves ring empty, which would turn encryption off.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	if len(keys) == 0 {
		return errors.New("no gossip key given")
	}
	for _, key := range keys {
		if err := memberlist.ValidateKey(key); err != nil {
			return fmt.Errorf("invalid gossip key: %w", err)
		}
	}
	unwanted := func(key []byte) bool {
		return !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	err := errors.Join(ring.AddKey(keys[0]), ring.UseKey(keys[0]))
	// Remove keys only from the end. For any other key, RemoveKey modifies the slice that
	// memberlist's goroutines read without a lock.
	for held := ring.GetKeys(); err == nil && slices.ContainsFunc(held, unwanted); held = ring.GetKeys() {
		err = ring.RemoveKey(held[len(held)-1])
	}
	for _, key := range keys[1:] {
		err = errors.Join(err, ring.AddKey(key))
	}
	return err
}

// reloadKeys keeps ring up to date until ctx ends.
func (g *Gossip) reloadKeys(ctx context.Context, ring *memberlist.Keyring, keys func() [][]byte) {
	tick := time.NewTicker(keyCheckInterval)
	defer tick.Stop()
	var failedLog ratelog.Limiter
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if err := setKeys(ring, keys()); err != nil {
			failedLog.Warn(g.log, "keeping the previous gossip keys", "error", err)
		}
	}
}

const (
	otherIsPlain = "this node requires encrypted gossip and the other node sent plain text: start the other " +
		"node with --tls-dir or --cluster-secret-file, and --cluster-tls prefer or require"
	wrongKey = "the nodes have different gossip keys: give both gossip.keys from the same warren tls init, " +
		"and finish each stage of a rotation on all nodes before the next"
)

// mismatches explains memberlist's errors about encryption, which have no types, by their text. The
// first match applies. "remote error" marks an error that the other node has reported.
var mismatches = []struct{ text, reason string }{
	{"no installed keys could decrypt", wrongKey},
	{"remote error: encryption is configured but", "the other node requires encrypted gossip and this node " +
		"sent plain text: start this node with --cluster-tls prefer or require"},
	{"encryption is configured but", otherIsPlain},
	{"unsupported encryption version", otherIsPlain},
	{"remote error: remote state is encrypted", "this node encrypts gossip and the other node has no key: " +
		"start the other node with --tls-dir or --cluster-secret-file"},
	{"remote state is encrypted", "the other node encrypts gossip and this node has no key: start this " +
		"node with --tls-dir or --cluster-secret-file"},
}

// explainMismatch returns the cause and remedy of an error about encryption, or "" for other text.
func explainMismatch(text string) string {
	for _, m := range mismatches {
		if strings.Contains(text, m.text) {
			return m.reason
		}
	}
	return ""
}

// libraryLog receives memberlist's log lines. It logs them at debug level, and warns about those
// that show mismatched encryption.
type libraryLog struct {
	log         *slog.Logger
	wrongKey    string // replaces the constant of that name, unless it is ""
	mismatchLog ratelog.Limiter
}

func (l *libraryLog) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	l.log.Debug(line)
	if _, from, inbound := strings.Cut(line, " from="); inbound {
		l.warnOfMismatch(line, from)
	}
	return len(p), nil
}

// warnOfMismatch logs a warning and returns true if text is an error about encryption.
func (l *libraryLog) warnOfMismatch(text, remote string) bool {
	reason := explainMismatch(text)
	if reason == wrongKey && l.wrongKey != "" {
		reason = l.wrongKey
	}
	if reason != "" {
		l.mismatchLog.Warn(l.log, "cannot gossip with another node", "remote", remote, "reason", reason)
	}
	return reason != ""
}
