package broker

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// DeclareVhost creates a vhost if it is missing, and lets change edit its settings. It creates nothing
// if they are invalid. change may be called more than once.
//
// Below the feature level that stores settings, those that earlier releases accepted and ignored are
// dropped with a warning, and the others are refused.
func (s *Session) DeclareVhost(ctx context.Context, name string, change func(*fsm.VhostSettings)) error {
	var wanted fsm.VhostSettings
	change(&wanted)
	tooEarly := resultError(s.machine.CheckFeatureLevel(fsm.PutVhostSettings{}))
	refusal := resultError(wanted.Check())
	if tooEarly != nil {
		if refusal = nil; wanted.Protected || wanted.DelayByExchange {
			refusal = tooEarly
		}
	} else if level := s.machine.FeatureLevel(); wanted.DefaultQueueType == "stream" && level < fsm.LevelStreams {
		refusal = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the default queue type stream needs feature level "+
			"%d, but the cluster is at level %d: upgrade every node and unset --max-feature-level", fsm.LevelStreams, level)
	}
	if err := cmp.Or(s.permit.Require(auth.Administrator), refusal); err != nil {
		s.permit.Audit("vhost.put", &err, slog.String("vhost", name))
		return err
	}
	if err := s.PutVhost(ctx, name); err != nil {
		return err
	}
	if tooEarly == nil {
		return s.UpdateVhostSettings(ctx, name, change)
	}
	if !wanted.Equal(fsm.VhostSettings{}) {
		s.log.Warn("the settings of a vhost were not stored", "vhost", name, "error", tooEarly)
	}
	return nil
}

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
			s.permit.Audit("vhost.configure", &err, slog.String("vhost", vhost),
				slog.String("default_queue_type", settings.DefaultQueueType),
				slog.Bool("delay_by_exchange", settings.DelayByExchange), slog.Bool("protected", settings.Protected))
		}
	}()
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	unlock, err := s.leadership.lockVhostSettings(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	v, found := s.machine.Vhost(vhost)
	if !found {
		return errorf(fsm.NotFound, "NOT_FOUND - no vhost '%s'", vhost)
	}
	before := s.machine.VhostSettings(v.Number)
	settings = s.machine.VhostSettings(v.Number) // a second copy, since change may edit the tags in place
	change(&settings)
	if unchanged = settings.Equal(before); unchanged {
		return nil
	}
	if err := resultError(settings.Check()); err != nil {
		return err
	}
	_, err = s.submissions.Call(ctx, fsm.PutVhostSettings{Vhost: v.Number, Settings: settings})
	if err == nil && settings.Tracing && !before.Tracing {
		s.log.Warn("the tracing flag has no effect; follow messages with warren trace", "vhost", vhost)
	}
	return err
}

// lockVhostSettings waits until no other update is in flight. The holder waits for the log, so the wait
// must end with ctx.
func (l *leadership) lockVhostSettings(ctx context.Context) (unlock func(), err error) {
	select {
	case l.vhostSettings <- struct{}{}:
		return func() { <-l.vhostSettings }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// VhostSettings returns the settings of a vhost.
func (i *Inspection) VhostSettings(v fsm.VhostInfo) fsm.VhostSettings {
	if !i.viewer.SeesVhost(v) {
		return fsm.VhostSettings{}
	}
	return i.machine.VhostSettings(v.Number)
}
