package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// defaultsMarker is an empty file beside the administration socket. It means that the node was created
// with RabbitMQ's defaults for queue types and for dots in MQTT topics.
const defaultsMarker = "rabbitmq-defaults"

// keepStoredDefaults removes those two defaults from the translation for a node that was created
// without them, because its subscriptions, bindings and policies were written for Warren's.
func (l *localNode) keepStoredDefaults(dataDir string) error {
	marker := filepath.Join(adminsocket.Dir(dataDir), defaultsMarker)
	if _, err := os.Lstat(marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dataDir, "identity")); errors.Is(err, fs.ErrNotExist) {
		return atomicfile.Replace(marker, nil, 0o600)
	}
	t := &l.initial
	keep := func(flag, effect string, matters bool) {
		if s := t.Settings[flag]; s.Origin == "" && os.Getenv(variableOf(flag)) == "" {
			delete(t.Settings, flag)
			if matters {
				t.Notes = append(t.Notes, rabbitconf.Note{Reason: effect + ", as when this node was created; " +
					"for RabbitMQ's behaviour, set " + variableOf(flag) + "=" + s.Values[0]})
			}
		}
	}
	keep("default-queue-type", "a delivery-limit policy also applies to queues without a type", true)
	keep("mqtt-dots", "the MQTT topic a/b.c has the routing key a.b/c",
		slices.Contains(rabbitconf.ActivePlugins(l.info.Plugins), "rabbitmq_mqtt"))
	return nil
}
