package sweep

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// mqttStep is the number of a vhost's MQTT sessions, and of its retained messages, that are handled at once.
const mqttStep = 256

// expireMQTT publishes due wills, and deletes expired sessions and retained messages. Each vhost has
// one step in flight, whose end schedules the next, so that a throttled vhost delays no other.
func (s *Sweeper) expireMQTT(ctx context.Context, now int64, vhosts []uint64) round {
	for _, vhost := range vhosts {
		s.mqtt.finish(vhost, 0, 0)
		if _, busy := s.mqttBusy.Load(vhost); busy {
			continue
		}
		commands, next := s.env.Machine.DueMQTT(vhost, now, mqttStep)
		if len(commands) == 0 {
			s.mqtt.add(vhost, next)
			continue
		}
		step := make([]proposer.Submission, len(commands))
		for i, c := range commands {
			step[i] = proposer.NewSubmission(c, proposer.CompleterFunc(func(r fsm.Result) {
				if c, ok := c.(fsm.DeleteMQTTSession); ok {
					s.LogRefusedWill(c.Client, r)
				}
				if i == len(commands)-1 {
					s.mqttBusy.Delete(vhost)
					s.mqtt.add(vhost, now)
				}
			}))
		}
		s.mqttBusy.Store(vhost, true)
		_ = s.env.System.ForVhost(vhost).Submit(ctx, false, step...) // fails only when the leadership ends
	}
	return round{}
}

// LogRefusedWill takes the result of a command that may have published a client's will.
func (s *Sweeper) LogRefusedWill(client string, r fsm.Result) {
	if r.Code == fsm.OK && r.Message != "" {
		s.refusedWills.Warn(s.env.Logger, "MQTT will was refused", "client", client, "reason", r.Message)
	}
}
