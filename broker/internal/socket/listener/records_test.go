package listener

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

// handshakeRecords returns message as the TLS 1.3 handshake records that follow a client's first
// record of data. crypto/tls has no call that sends such records.
func handshakeRecords(t *testing.T, client *tls.Conn, keyLog string, message []byte) (out []byte) {
	t.Helper()
	_, line, _ := strings.Cut(keyLog, "CLIENT_TRAFFIC_SECRET_0 ")
	secret, err := hex.DecodeString(strings.Fields(line)[1])
	must(t, err)
	expand := func(label string, size byte) []byte {
		info := slices.Concat([]byte{0, size, byte(len(label))}, []byte(label), []byte{0})
		key, err := hkdf.Expand(sha256.New, secret, string(info), int(size))
		must(t, err)
		return key
	}
	aead, err := chacha20poly1305.New(expand("tls13 key", 32))
	must(t, err)
	if client.ConnectionState().CipherSuite == tls.TLS_AES_128_GCM_SHA256 {
		block, err := aes.NewCipher(expand("tls13 key", 16))
		must(t, err)
		aead, err = cipher.NewGCM(block)
		must(t, err)
	}
	for i, part := range slices.Collect(slices.Chunk(message, 8<<10)) {
		nonce := expand("tls13 iv", 12)
		nonce[11] ^= byte(i + 1)
		header := binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(len(part)+1+aead.Overhead()))
		out = aead.Seal(append(out, header...), nonce, append(part, 22), header)
	}
	return out
}

func TestMessageAfterTheHandshakeIsBounded(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, false)
	var keyLog strings.Builder
	config := ca.Client()
	config.KeyLogWriter = &keyLog
	client, server := listen(t, Port{TLS: secure}).connectTLS(config)
	// The first 64 KiB of a certificate message of 192 KiB.
	sent := handshakeRecords(t, client, keyLog.String(), append([]byte{11, 3, 0, 0}, make([]byte, 64<<10)...))
	var work sync.WaitGroup
	defer work.Wait()
	defer server.Close()
	work.Go(func() {
		_, _ = client.NetConn().Write(sent)
		_ = client.NetConn().Close()
	})
	for range 2 {
		if _, err := server.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "48 KiB") {
			t.Errorf("got %v, want an error about the limit", err)
		}
	}
}
