package broker

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// ParameterWatch follows the parameters for the duration of one leadership. It checks no
// permissions and is for the node's shovel runner, which must be the only receiver from Changed.
// Watches of the same leadership are equal. The zero value lists nothing and never signals.
type ParameterWatch struct{ leadership *leadership }

// WatchParameters returns the zero ParameterWatch if this node is not serving.
func (b *Broker) WatchParameters() ParameterWatch { return ParameterWatch{b.serving()} }

// List returns all parameters, with their passwords.
func (w ParameterWatch) List() []fsm.ParameterInfo {
	if w.leadership == nil {
		return nil
	}
	return w.leadership.broker.machine.Parameters()
}

// Changed returns a channel that receives a value after one or more parameters have changed.
func (w ParameterWatch) Changed() <-chan struct{} {
	if w.leadership == nil {
		return nil
	}
	return w.leadership.parametersChanged
}

// ShovelPosition returns the stored position of a listed shovel, or "" if it has none.
func (w ParameterWatch) ShovelPosition(shovel *fsm.ParameterInfo) string {
	value, _ := w.leadership.broker.machine.ShovelPosition(shovel.Vhost.Number, shovel.Name)
	return value
}

// PutShovelPosition stores the position of a listed shovel: see fsm.PutShovelPosition. It does
// nothing below fsm.LevelStreams.
func (w ParameterWatch) PutShovelPosition(ctx context.Context, shovel *fsm.ParameterInfo, value string, create bool) error {
	if w.leadership.broker.machine.FeatureLevel() < fsm.LevelStreams {
		return nil
	}
	_, err := w.leadership.system.Call(ctx,
		fsm.PutShovelPosition{Vhost: shovel.Vhost.Number, Name: shovel.Name, Value: value, Create: create})
	return err
}

func (l *leadership) notifyParameters() {
	select {
	case l.parametersChanged <- struct{}{}:
	default:
	}
}
