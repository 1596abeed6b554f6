package command

import "github.com/warrenmq/warren/fsm/internal/base/feature"

// Opcode identifies a command in a log entry. Opcodes are assigned explicitly and never reused.
type Opcode uint8

// The opcodes of all commands.
const (
	OpPutVhost              Opcode = 1
	OpDeleteVhost           Opcode = 2
	OpPutExchange           Opcode = 3
	OpDeleteExchange        Opcode = 4
	OpPutQueue              Opcode = 5
	OpDeleteQueue           Opcode = 6
	OpPutBinding            Opcode = 7
	OpDeleteBinding         Opcode = 8
	OpPurge                 Opcode = 9
	OpPublish               Opcode = 16
	OpSettle                Opcode = 17
	OpExpire                Opcode = 18
	OpTransaction           Opcode = 19
	OpClaim                 Opcode = 20
	OpDeadLetter            Opcode = 21
	OpTrim                  Opcode = 22
	OpMove                  Opcode = 23
	OpDeleteMessages        Opcode = 24
	OpRelease               Opcode = 26
	OpClientGone            Opcode = 32
	OpLeaderStarted         Opcode = 33
	OpDropExclusive         Opcode = 34
	OpDropTransient         Opcode = 35
	OpConsumerPresence      Opcode = 36
	OpDeleteUnused          Opcode = 37
	OpUseQueue              Opcode = 38
	OpBodyPart              Opcode = 48
	OpDropUpload            Opcode = 49
	OpMark                  Opcode = 56
	OpAudit                 Opcode = 57
	OpMemberBoots           Opcode = 58
	OpFoundCluster          Opcode = 59
	OpRaiseFeatureLevel     Opcode = 60
	OpPutPolicy             Opcode = 64
	OpDeletePolicy          Opcode = 65
	OpPutLimit              Opcode = 66
	OpPutUser               Opcode = 67
	OpDeleteUser            Opcode = 68
	OpPutPermission         Opcode = 69
	OpDeletePermission      Opcode = 70
	OpPutTopicPermission    Opcode = 71
	OpDeleteTopicPermission Opcode = 72
	OpAdoptDefaultUser      Opcode = 73
	OpMarkNewCluster        Opcode = 74
	OpPutVhostSettings      Opcode = 75
	OpPutParameter          Opcode = 76
	OpDeleteParameter       Opcode = 77
	OpEnqueue               Opcode = 78
	OpPublishEvent          Opcode = 79
	OpBeginRestore          Opcode = 80
	OpRestorePart           Opcode = 81
	OpRestoreImage          Opcode = 82
	OpRestoreMessages       Opcode = 83
	OpFinishRestore         Opcode = 84
	OpOpenSession           Opcode = 85
	OpMarkLate              Opcode = 86
	OpLeaderResumed         Opcode = 87
	OpSteps                 Opcode = 88
	OpPutCursor             Opcode = 89
	OpAdvanceCursor         Opcode = 90
	OpDeleteCursor          Opcode = 91
	OpCopyToStream          Opcode = 92
	OpPutShovelPosition     Opcode = 93
	OpOnce                  Opcode = 94
	OpPutShovel             Opcode = 95
	OpMatched               Opcode = 100
	OpAnnotate              Opcode = 101
	OpConnectMQTT           Opcode = 102
	OpDisconnectMQTT        Opcode = 103
	OpSubscribeMQTT         Opcode = 104
	OpUnsubscribeMQTT       Opcode = 105
	OpPublishMQTT           Opcode = 106
	OpAdvanceMQTT           Opcode = 107
	OpDeleteMQTTSession     Opcode = 108
	OpDeleteRetained        Opcode = 109
	OpPutUpstream           Opcode = 110
	OpMarkRuns              Opcode = 111
	OpClockOffset           Opcode = 112
	OpForward               Opcode = 113
	OpDeleteCorrupt         Opcode = 115
	OpPublishOrDefer        Opcode = 116
	OpChangeSubscriptions   Opcode = 117
	OpReleaseLinks          Opcode = 118
	OpRestoreShared         Opcode = 119
	OpRecordClient          Opcode = 120
	OpRecordRecovery        Opcode = 121
	OpCreateVhost           Opcode = 122
	OpPauseQueue            Opcode = 123
	OpScaleLimits           Opcode = 124
	OpPreviewed             Opcode = 125
	OpSchedule              Opcode = 126
	OpEnqueueScheduled      Opcode = 127
	OpLimitDelayIDs         Opcode = 128
	OpDeleteTrash           Opcode = 129
	OpPutTrashTime          Opcode = 130
	OpAppendToStream        Opcode = 131
	OpStoreOffset           Opcode = 132
	OpDeleteStreamName      Opcode = 133
	OpCountSubscription     Opcode = 134
	OpSetDefaultLogin       Opcode = 135
	OpPutConsoleKey         Opcode = 136
	OpLogOut                Opcode = 137
	OpTrashMessages         Opcode = 138
	OpPutPolicies           Opcode = 139
)

// definition describes an opcode. The definition of a released opcode never changes.
type definition struct {
	level  uint16                 // the command is refused below this feature level
	decode func(*Decoder) Command // nil if the opcode is unassigned
	once   bool                   // a Once may contain the command
}

// opcodes is indexed by opcode. init fills it, because decodeOnce refers to it.
var opcodes [256]definition

func init() {
	opcodes = [256]definition{
		OpPutVhost:              {level: 0, decode: decodePutVhost, once: true},
		OpDeleteVhost:           {level: 0, decode: decodeDeleteVhost, once: true},
		OpPutExchange:           {level: 0, decode: decodePutExchange},
		OpDeleteExchange:        {level: 0, decode: decodeDeleteExchange, once: true},
		OpPutQueue:              {level: 0, decode: decodePutQueue},
		OpDeleteQueue:           {level: 0, decode: decodeDeleteQueue, once: true},
		OpPutBinding:            {level: 0, decode: decodePutBinding},
		OpDeleteBinding:         {level: 0, decode: decodeDeleteBinding, once: true},
		OpPurge:                 {level: 0, decode: decodePurge, once: true},
		OpPublish:               {level: 0, decode: decodePublish},
		OpSettle:                {level: 0, decode: decodeSettle},
		OpExpire:                {level: 0, decode: decodeExpire},
		OpTransaction:           {level: 0, decode: decodeTransaction},
		OpClaim:                 {level: 0, decode: decodeClaim},
		OpDeadLetter:            {level: 0, decode: decodeDeadLetter},
		OpTrim:                  {level: 0, decode: decodeTrim},
		OpMove:                  {level: 0, decode: decodeMove},
		OpDeleteMessages:        {level: 0, decode: decodeDeleteMessages},
		OpRelease:               {level: 0, decode: decodeRelease},
		OpClientGone:            {level: 0, decode: decodeClientGone},
		OpLeaderStarted:         {level: 0, decode: decodeLeaderStarted},
		OpDropExclusive:         {level: 0, decode: decodeDropExclusive},
		OpDropTransient:         {level: 0, decode: decodeDropTransient},
		OpConsumerPresence:      {level: 0, decode: decodeConsumerPresence},
		OpDeleteUnused:          {level: 0, decode: decodeDeleteUnused},
		OpUseQueue:              {level: 0, decode: decodeUseQueue},
		OpBodyPart:              {level: 0, decode: decodeBodyPart},
		OpDropUpload:            {level: 0, decode: decodeDropUpload},
		OpMark:                  {level: 0, decode: decodeMark},
		OpAudit:                 {level: 0, decode: decodeAudit},
		OpMemberBoots:           {level: 0, decode: decodeMemberBoots},
		OpFoundCluster:          {level: 0, decode: decodeFoundCluster},
		OpRaiseFeatureLevel:     {level: 0, decode: decodeRaiseFeatureLevel},
		OpPutPolicy:             {level: 0, decode: decodePutPolicy, once: true},
		OpDeletePolicy:          {level: 0, decode: decodeDeletePolicy, once: true},
		OpPutLimit:              {level: 0, decode: decodePutLimit, once: true},
		OpPutUser:               {level: 2, decode: decodePutUser, once: true},
		OpDeleteUser:            {level: 2, decode: decodeDeleteUser, once: true},
		OpPutPermission:         {level: 2, decode: decodePutPermission, once: true},
		OpDeletePermission:      {level: 2, decode: decodeDeletePermission, once: true},
		OpPutTopicPermission:    {level: 2, decode: decodePutTopicPermission, once: true},
		OpDeleteTopicPermission: {level: 2, decode: decodeDeleteTopicPermission, once: true},
		OpAdoptDefaultUser:      {level: 2, decode: decodeAdoptDefaultUser},
		OpMarkNewCluster:        {level: 2, decode: decodeMarkNewCluster},
		OpSetDefaultLogin:       {level: feature.DefaultLogin, decode: decodeSetDefaultLogin},
		OpPutVhostSettings:      {level: 3, decode: decodePutVhostSettings},
		OpPutParameter:          {level: 3, decode: decodePutParameter},
		OpDeleteParameter:       {level: 3, decode: decodeDeleteParameter},
		OpEnqueue:               {level: 3, decode: decodeEnqueue},
		OpPublishEvent:          {level: 3, decode: decodePublishEvent},
		OpBeginRestore:          {level: 4, decode: decodeBeginRestore},
		OpRestorePart:           {level: 4, decode: decodeRestorePart},
		OpRestoreImage:          {level: 4, decode: decodeRestoreImage},
		OpRestoreMessages:       {level: 4, decode: decodeRestoreMessages},
		OpFinishRestore:         {level: 4, decode: decodeFinishRestore},
		OpOpenSession:           {level: 5, decode: decodeOpenSession},
		OpMarkLate:              {level: 5, decode: decodeMarkLate},
		OpLeaderResumed:         {level: 5, decode: decodeLeaderResumed},
		OpSteps:                 {level: 5, decode: decodeSteps},
		OpPutCursor:             {level: 7, decode: decodePutCursor},
		OpAdvanceCursor:         {level: 7, decode: decodeAdvanceCursor},
		OpDeleteCursor:          {level: 7, decode: decodeDeleteCursor},
		OpCopyToStream:          {level: 7, decode: decodeCopyToStream},
		OpPutShovelPosition:     {level: 7, decode: decodePutShovelPosition},
		OpOnce:                  {level: 8, decode: decodeOnce},
		OpPutShovel:             {level: 9, decode: decodePutShovel},
		OpMatched:               {level: 9, decode: decodeMatched},
		OpAnnotate:              {level: 12, decode: decodeAnnotate},
		OpConnectMQTT:           {level: 13, decode: decodeConnectMQTT},
		OpDisconnectMQTT:        {level: 13, decode: decodeDisconnectMQTT},
		OpSubscribeMQTT:         {level: 13, decode: decodeSubscribeMQTT},
		OpUnsubscribeMQTT:       {level: 13, decode: decodeUnsubscribeMQTT},
		OpPublishMQTT:           {level: 13, decode: decodePublishMQTT},
		OpAdvanceMQTT:           {level: 13, decode: decodeAdvanceMQTT},
		OpDeleteMQTTSession:     {level: 13, decode: decodeDeleteMQTTSession},
		OpDeleteRetained:        {level: 13, decode: decodeDeleteRetained},
		OpPutUpstream:           {level: 14, decode: decodePutUpstream},
		OpMarkRuns:              {level: 15, decode: decodeMarkRuns},
		OpClockOffset:           {level: 15, decode: decodeClockOffset},
		OpForward:               {level: 15, decode: decodeForward},
		OpDeleteCorrupt:         {level: 15, decode: decodeDeleteCorrupt},
		OpPublishOrDefer:        {level: 16, decode: decodePublishOrDefer},
		OpChangeSubscriptions:   {level: 17, decode: decodeChangeSubscriptions},
		OpReleaseLinks:          {level: feature.LinkHold, decode: decodeReleaseLinks},
		OpRestoreShared:         {level: 18, decode: decodeRestoreShared},
		OpRecordClient:          {level: 20, decode: decodeRecordClient},
		OpRecordRecovery:        {level: feature.Hold, decode: decodeRecordRecovery},
		OpCreateVhost:           {level: feature.VhostSetup, decode: decodeCreateVhost, once: true},
		OpPauseQueue:            {level: feature.WorkQueues, decode: decodePauseQueue},
		OpScaleLimits:           {level: feature.ScaledLimits, decode: decodeScaleLimits},
		OpPreviewed:             {level: feature.Guards, decode: decodePreviewed},
		OpSchedule:              {level: feature.ScheduledJobs, decode: decodeSchedule},
		OpEnqueueScheduled:      {level: feature.ScheduledJobs, decode: decodeEnqueueScheduled},
		OpLimitDelayIDs:         {level: feature.ScheduledJobs, decode: decodeLimitDelayIDs},
		OpDeleteTrash:           {level: feature.Trash, decode: decodeDeleteTrash},
		OpPutTrashTime:          {level: feature.Trash, decode: decodePutTrashTime},
		OpAppendToStream:        {level: feature.StreamProtocol, decode: decodeAppendToStream},
		OpStoreOffset:           {level: feature.StreamProtocol, decode: decodeStoreOffset},
		OpDeleteStreamName:      {level: feature.StreamProtocol, decode: decodeDeleteStreamName},
		OpCountSubscription:     {level: feature.StreamProtocol, decode: decodeCountSubscription},
		OpPutConsoleKey:         {level: feature.Logouts, decode: decodePutConsoleKey},
		OpLogOut:                {level: feature.Logouts, decode: decodeLogOut},
		OpTrashMessages:         {level: feature.FullTrash, decode: decodeTrashMessages},
		OpPutPolicies:           {level: feature.PolicyBatches, decode: decodePutPolicies},
	}
}

// RequiredLevel returns the lowest feature level at which c may be proposed.
func RequiredLevel(c Command) uint16 {
	switch c := c.(type) {
	case RaiseFeatureLevel:
		return max(c.Level, 1) - 1
	case *RaiseFeatureLevel:
		return RequiredLevel(*c)
	case Once:
		if c.Command != nil && c.Command.opcode() == OpCreateVhost {
			return feature.VhostSetup
		}
		if c.Vhost != 0 {
			return feature.ScopedProducers
		}
	case *Once:
		return RequiredLevel(*c)
	case Move:
		if c.WithinLimits {
			return feature.MoveLimits
		}
	case *Move:
		return RequiredLevel(*c)
	case CopyToStream:
		if len(c.Origins) > 0 {
			return feature.CopyOrigins
		}
	case *CopyToStream:
		return RequiredLevel(*c)
	case BeginRestore:
		if c.Replace {
			return feature.Hold
		}
	case *BeginRestore:
		return RequiredLevel(*c)
	case FinishRestore:
		if c.ContinueClock {
			return feature.Hold
		}
		if c.HoldLinks {
			return feature.LinkHold
		}
	case *FinishRestore:
		return RequiredLevel(*c)
	case Settle:
		return c.Kind.level()
	case *Settle:
		return c.Kind.level()
	case Transaction:
		return settlementLevel(c.Operations)
	case *Transaction:
		return settlementLevel(c.Operations)
	}
	return opcodes[c.opcode()].level
}
