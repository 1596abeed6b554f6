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
func MaxFeatureLevel() uint16 { return uint16(len(featureLevels) - 1) }

// featureLevel describes what one level introduces besides commands, whose levels are in
// internal/command/opcode.go. A released level never changes.
type featureLevel struct {
	imageVersion uint16       // version of the snapshots and exports written at this level
	hashVersion  uint16       // version of the state hash at this level
	migrate      func(*state) // runs in apply when the state reaches this level; may be nil
}

var featureLevels = []featureLevel{
	0:  {imageVersion: 2, hashVersion: HashVersion},
	1:  {imageVersion: 3, hashVersion: 4, migrate: (*state).migrateToTypedPolicies},
	2:  {imageVersion: 4, hashVersion: 5},
	3:  {imageVersion: 5, hashVersion: 6, migrate: (*state).addEventExchange},
	4:  {imageVersion: 6, hashVersion: 7},
	5:  {imageVersion: 7, hashVersion: 8},
	6:  {imageVersion: 8, hashVersion: 9},
	7:  {imageVersion: 9, hashVersion: 10},
	8:  {imageVersion: 10, hashVersion: 11, migrate: (*state).migrateToStreamPolicies},
	9:  {imageVersion: 11, hashVersion: 12, migrate: (*state).tieStoredShovels},
	10: {imageVersion: 12, hashVersion: 13},
	11: {imageVersion: 13, hashVersion: 14},
	12: {imageVersion: 14, hashVersion: 15},
	13: {imageVersion: 15, hashVersion: 16},
	14: {imageVersion: 16, hashVersion: 17},
	15: {imageVersion: 17, hashVersion: 18},
	16: {imageVersion: 18, hashVersion: 19},
	17: {imageVersion: 19, hashVersion: 20, migrate: (*state).addQoS0Queues},
	18: {imageVersion: 20, hashVersion: 21},
	19: {imageVersion: 21, hashVersion: 22},
	20: {imageVersion: 22, hashVersion: 23},
	21: {imageVersion: 23, hashVersion: 24},
	22: {imageVersion: 24, hashVersion: 25},
	23: {imageVersion: 25, hashVersion: 26},
	24: {imageVersion: 26, hashVersion: 27},
	25: {imageVersion: 27, hashVersion: 28},
	26: {imageVersion: 28, hashVersion: 29},
	27: {imageVersion: 29, hashVersion: 30},
	28: {imageVersion: 30, hashVersion: 31},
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
func (m *Machine) HashVersion() uint16 { return featureLevels[m.FeatureLevel()].hashVersion }

func (s *state) hashVersion() uint16 { return featureLevels[s.featureLevel].hashVersion }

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
	if migrate := featureLevels[level].migrate; migrate != nil {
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
