package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/store"
)

// The feature level is replicated state. It decides which commands may be proposed, what they
// mean, and which formats are written. It starts at 0 and rises only when every member supports
// the next level, so different releases can share a cluster and old entries replay unchanged.

// MaxFeatureLevel returns the highest feature level that this release supports.
//
//go:noinline
func MaxFeatureLevel() uint16 { return feature.Max }

// Each level has its own version of the snapshot image and of the state hash.
func imageVersion(level uint16) uint16 { return oldestImageVersion + level }
func hashVersion(level uint16) uint16  { return HashVersion + level }

// migrations holds what apply runs when the state reaches a level. A released level never changes.
var migrations = map[uint16]func(*state){
	feature.TypedPolicies:  (*state).migrateToTypedPolicies,
	feature.Events:         (*state).addEventExchange,
	feature.StreamPolicies: (*state).migrateToStreamPolicies,
	feature.ShovelTies:     (*state).tieStoredShovels,
	feature.MQTTQueues:     (*state).addQoS0Queues,
	feature.StreamSegments: (*state).resolveStreamRules,
}

// The levels that other packages depend on. Package [feature] documents each.
const (
	LevelParameters       = feature.Parameters
	LevelSessions         = feature.Sessions
	LevelBudgets          = feature.Budgets
	LevelStreams          = feature.Streams
	LevelOnce             = feature.Once
	LevelStreamPolicies   = feature.StreamPolicies
	LevelTombstones       = feature.Tombstones
	LevelScopedProducers  = feature.ScopedProducers
	LevelVhostAlarms      = feature.VhostAlarms
	LevelAMQP10           = feature.AMQP10
	LevelMQTT             = feature.MQTT
	LevelFederation       = feature.Federation
	LevelClockOffset      = feature.ClockOffset
	LevelMarkRuns         = feature.MarkRuns
	LevelDeferral         = feature.Deferral
	LevelAliases          = feature.Aliases
	LevelMQTTQueues       = feature.MQTTQueues
	LevelRequeue          = feature.Requeue
	LevelSessionInfo      = feature.SessionInfo
	LevelSeveralChannels  = feature.SeveralChannels
	LevelSTOMP            = feature.STOMP
	LevelClients          = feature.Clients
	LevelHold             = feature.Hold
	LevelWorkQueues       = feature.WorkQueues
	LevelHistorySync      = feature.HistorySync
	LevelHTTPAuth         = feature.HTTPAuth
	LevelCombinedPolicies = feature.CombinedPolicies
	LevelCopyOrigins      = feature.CopyOrigins
	LevelGuards           = feature.Guards
	LevelStreamProtocol   = feature.StreamProtocol
	LevelDefaultLogin     = feature.DefaultLogin
	LevelLogouts          = feature.Logouts
	LevelTokenSetters     = feature.TokenSetters
	LevelStreamEntries    = feature.StreamEntries
	LevelPendingRetained  = feature.PendingRetained
	LevelFullTrash        = feature.FullTrash
)

// CheckFeatureLevel refuses a command that the cluster's feature level does not allow yet. The
// leader must call it before proposing: an older member stops at a command that it cannot decode.
func (m *Machine) CheckFeatureLevel(c Command) Result {
	if command.RequiredLevel(c) == 0 {
		return Result{} // the common case needs no level lookup
	}
	return checkLevel(c, m.FeatureLevel())
}

func checkLevel(c Command, level uint16) Result {
	if required := command.RequiredLevel(c); required > level {
		return refuse(PreconditionFailed, "the request needs feature level %d, but the cluster is at "+
			"level %d: upgrade every node and unset --max-feature-level", required, level)
	}
	return Result{}
}

// FeatureLevel returns the feature level as of the last applied entry. It does not block.
func (m *Machine) FeatureLevel() uint16 { return uint16(m.featureLevel.Load()) }

// HashVersion returns the version of the state hash at the current feature level.
//
//go:noinline
func (m *Machine) HashVersion() uint16 { return hashVersion(m.FeatureLevel()) }

// applyRaiseFeatureLevel returns an error, which stops the node, for an unsupported level.
func (s *state) applyRaiseFeatureLevel(c *RaiseFeatureLevel) error {
	if c.Level > MaxFeatureLevel() {
		return fmt.Errorf("%w: %w", ErrEntry, unsupportedLevel(c.Level))
	}
	if c.Level > s.featureLevel {
		s.raiseFeatureLevel(c.Level)
	}
	return nil
}

func (s *state) raiseFeatureLevel(level uint16) {
	s.featureLevel = level
	if migrate := migrations[level]; migrate != nil {
		migrate(s)
	}
}

func unsupportedLevel(level uint16) error {
	return fmt.Errorf("feature level is %d, this release supports up to %d: %w",
		level, MaxFeatureLevel(), store.ErrNewerFormat)
}

type sectionV3 struct {
	FeatureLevel   uint16
	StrategyExempt []uint64
}

func (i *sectionV3) capture(v *saver) { *i = sectionV3{v.featureLevel, v.strategyExempt} }

func (i *sectionV3) renumber(by offsets) {
	for n := range i.StrategyExempt {
		i.StrategyExempt[n] += by.object
	}
}
