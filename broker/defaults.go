package broker

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// Defaults holds settings for all vhosts. Those of the leader apply.
type Defaults struct {
	// QueueType is the default queue type of the vhosts that have none: "classic", "quorum", "stream"
	// or "".
	QueueType string
	// RelaxedRedeclare lets a client redeclare a quorum queue as a classic one.
	RelaxedRedeclare bool
	// NewVhost returns the limits and policies with which a vhost is created. It may be nil.
	NewVhost func(name string) []Change
}

// VhostCreation returns the command that creates a vhost with its defaults, and with full access for
// creator unless that is "". If the feature level of m has no such command, rest must follow once
// create has created the vhost.
func (d Defaults) VhostCreation(m *fsm.Machine, name, creator string) (create fsm.Command, rest []Change) {
	if d.NewVhost != nil {
		rest = slices.Clip(d.NewVhost(name))
	}
	if creator != "" {
		rest = append(rest, Change{Vhost: name, Command: func(vhost uint64) fsm.Command {
			return fsm.PutPermission{Vhost: vhost, User: creator,
				Configure: auth.MatchAll, Write: auth.MatchAll, Read: auth.MatchAll}
		}})
	}
	whole := fsm.CreateVhost{Name: name}
	for _, change := range rest {
		whole.Setup = append(whole.Setup, change.Command(0))
	}
	if len(rest) == 0 || m.CheckFeatureLevel(whole).Code != fsm.OK {
		return fsm.PutVhost{Name: name}, rest
	}
	return whole, nil
}

// currentDefaults adds what the state implies to the configured defaults.
func (l *leadership) currentDefaults() Defaults {
	d := l.defaults
	if d.QueueType == "" && l.machine.HasRabbitMQDefaults() {
		d.QueueType = "classic"
	}
	return d
}

// Defaults returns the leader's settings. NewVhost is not nil.
func (i *Importer) Defaults() Defaults { return i.leadership.currentDefaults() }

// DefaultQueueType returns the leader's [Defaults.QueueType].
func (i *Inspection) DefaultQueueType() string { return i.leadership.currentDefaults().QueueType }
