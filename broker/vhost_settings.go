package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// PutVhostSettings replaces all settings of a vhost. If they are unchanged it writes nothing, and so
// succeeds at any feature level.
func (s *Session) PutVhostSettings(ctx context.Context, vhost string, settings fsm.VhostSettings) error {
	return s.UpdateVhostSettings(ctx, vhost, func(current *fsm.VhostSettings) { *current = settings })
}

// UpdateVhostSettings is like PutVhostSettings, but lets change edit the current settings. Updates
// run one at a time, so that none reverts the fields that another has set.
func (s *Session) UpdateVhostSettings(ctx context.Context, vhost string, change func(*fsm.VhostSettings)) (err error) {
	settings, unchanged := fsm.VhostSettings{}, false
	defer func() {
		if !unchanged {
			s.audit("vhost.configure", &err, slog.String("vhost", vhost),
				slog.String("default_queue_type", settings.DefaultQueueType),
				slog.Bool("delay_by_exchange", settings.DelayByExchange), slog.Bool("protected", settings.Protected))
		}
	}()
	if err := s.require(auth.Administrator); err != nil {
		return err
	}
	s.leadership.vhostSettings.Lock()
	defer s.leadership.vhostSettings.Unlock()
	machine := s.leadership.broker.machine
	v, found := machine.Vhost(vhost)
	if !found {
		return errorf(fsm.NotFound, "NOT_FOUND - no vhost '%s'", vhost)
	}
	settings = machine.VhostSettings(v.Number)
	change(&settings)
	if unchanged = settings.Equal(machine.VhostSettings(v.Number)); unchanged {
		return nil
	}
	if err := resultError(settings.Check()); err != nil {
		return err
	}
	_, err = s.submissions.Call(ctx, fsm.PutVhostSettings{Vhost: v.Number, Settings: settings})
	return err
}

// VhostSettings returns the settings of a vhost.
func (i *Inspection) VhostSettings(v fsm.VhostInfo) fsm.VhostSettings {
	if !i.viewer.SeesVhost(v) {
		return fsm.VhostSettings{}
	}
	return i.machine.VhostSettings(v.Number)
}
