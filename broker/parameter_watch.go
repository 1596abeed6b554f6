package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// ParameterWatch follows the parameters for the duration of one leadership. It checks no
// permissions and is for the node's shovel runner, which must be the only receiver from Changed.
// Watches of the same leadership are equal. The zero value lists nothing and never signals.
type ParameterWatch struct {
	leadership *leadership
	machine    *fsm.Machine
	system     *proposer.Queue
	changed    <-chan struct{}
}

// WatchParameters returns the zero ParameterWatch if this node is not serving.
func (b *Broker) WatchParameters() ParameterWatch {
	l := b.serving()
	if l == nil {
		return ParameterWatch{}
	}
	return l.watch()
}

func (l *leadership) watch() ParameterWatch {
	return ParameterWatch{l, l.machine, l.system, l.parametersChanged}
}

// Shovels returns all shovels, with their passwords.
func (w ParameterWatch) Shovels() []fsm.ShovelInfo {
	if w.machine == nil {
		return nil
	}
	return w.machine.Shovels("")
}

// Shovel looks up a listed shovel or upstream again. ok is false if it was deleted or has another value.
func (w ParameterWatch) Shovel(listed *fsm.ParameterInfo) (p fsm.ShovelInfo, ok bool) {
	lookup := w.machine.Shovel
	if listed.Component == spec.UpstreamComponent {
		lookup = w.machine.Upstream
	}
	p, ok = lookup(listed.Vhost.Number, listed.Name)
	return p, ok && p.Value == listed.Value
}

// AccessChanges returns a number that rises after users or permissions have changed.
func (w ParameterWatch) AccessChanges() uint64 {
	if w.leadership == nil {
		return 0
	}
	return w.leadership.control.changes.Load()
}

// List returns all parameters, with their passwords.
func (w ParameterWatch) List() []fsm.ParameterInfo {
	if w.machine == nil {
		return nil
	}
	return w.machine.Parameters()
}

// Changed returns a channel that receives a value after parameters, users, permissions, or federated
// objects or their bindings have changed.
func (w ParameterWatch) Changed() <-chan struct{} { return w.changed }

// ShovelPosition returns the stored position of a listed shovel, or "" if it has none.
func (w ParameterWatch) ShovelPosition(shovel *fsm.ParameterInfo) string {
	value, _ := w.machine.ShovelPosition(shovel.Vhost.Number, shovel.Name)
	return value
}

// PutShovelPosition stores the position of a listed shovel: see fsm.PutShovelPosition. It does
// nothing below fsm.LevelStreams.
func (w ParameterWatch) PutShovelPosition(ctx context.Context, shovel *fsm.ParameterInfo, value string, create bool) error {
	if w.machine.FeatureLevel() < fsm.LevelStreams {
		return nil
	}
	_, err := w.system.Call(ctx,
		fsm.PutShovelPosition{Vhost: shovel.Vhost.Number, Name: shovel.Name, Value: value, Create: create})
	return err
}

func (l *leadership) notifyParameters() {
	select {
	case l.parametersChanged <- struct{}{}:
	default:
	}
}
