package fsm

import "github.com/warrenmq/warren/fsm/internal/command"

// This file publishes package command, which documents each name.

// A [command.Batch] encodes commands into a log entry, and each command gets a [command.Result].
type (
	Batch   = command.Batch
	Header  = command.Header
	Command = command.Command
	Opcode  = command.Opcode
	Result  = command.Result
	Code    = command.Code
	Backlog = command.Backlog
)

// The commands. Package [command] describes their fields, effects and results.
type (
	PutVhost              = command.PutVhost
	DeleteVhost           = command.DeleteVhost
	PutExchange           = command.PutExchange
	DeleteExchange        = command.DeleteExchange
	PutQueue              = command.PutQueue
	DeleteQueue           = command.DeleteQueue
	PutBinding            = command.PutBinding
	DeleteBinding         = command.DeleteBinding
	Purge                 = command.Purge
	Publish               = command.Publish
	Settle                = command.Settle
	Expire                = command.Expire
	Transaction           = command.Transaction
	Claim                 = command.Claim
	DeadLetter            = command.DeadLetter
	Trim                  = command.Trim
	Move                  = command.Move
	DeleteCorrupt         = command.DeleteCorrupt
	DeleteMessages        = command.DeleteMessages
	TrashMessages         = command.TrashMessages
	Release               = command.Release
	ClientGone            = command.ClientGone
	LeaderStarted         = command.LeaderStarted
	DropExclusive         = command.DropExclusive
	DropTransient         = command.DropTransient
	ConsumerPresence      = command.ConsumerPresence
	DeleteUnused          = command.DeleteUnused
	UseQueue              = command.UseQueue
	BodyPart              = command.BodyPart
	DropUpload            = command.DropUpload
	Mark                  = command.Mark
	MarkRuns              = command.MarkRuns
	ClockOffset           = command.ClockOffset
	Audit                 = command.Audit
	MemberBoots           = command.MemberBoots
	FoundCluster          = command.FoundCluster
	RaiseFeatureLevel     = command.RaiseFeatureLevel
	PutPolicy             = command.PutPolicy
	PutPolicies           = command.PutPolicies
	DeletePolicy          = command.DeletePolicy
	PutLimit              = command.PutLimit
	PutUser               = command.PutUser
	DeleteUser            = command.DeleteUser
	PutPermission         = command.PutPermission
	DeletePermission      = command.DeletePermission
	PutTopicPermission    = command.PutTopicPermission
	DeleteTopicPermission = command.DeleteTopicPermission
	AdoptDefaultUser      = command.AdoptDefaultUser
	MarkNewCluster        = command.MarkNewCluster
	SetDefaultLogin       = command.SetDefaultLogin
	PutVhostSettings      = command.PutVhostSettings
	PutShovel             = command.PutShovel
	PutUpstream           = command.PutUpstream
	Forward               = command.Forward
	PublishOrDefer        = command.PublishOrDefer
	PutParameter          = command.PutParameter
	DeleteParameter       = command.DeleteParameter
	Enqueue               = command.Enqueue
	PublishEvent          = command.PublishEvent
	BeginRestore          = command.BeginRestore
	RestorePart           = command.RestorePart
	RestoreImage          = command.RestoreImage
	RestoreMessages       = command.RestoreMessages
	RestoreShared         = command.RestoreShared
	FinishRestore         = command.FinishRestore
	ReleaseLinks          = command.ReleaseLinks
	OpenSession           = command.OpenSession
	MarkLate              = command.MarkLate
	RecordRecovery        = command.RecordRecovery
	CreateVhost           = command.CreateVhost
	PauseQueue            = command.PauseQueue
	ScaleLimits           = command.ScaleLimits
	PutConsoleKey         = command.PutConsoleKey
	LogOut                = command.LogOut
	Previewed             = command.Previewed
	Schedule              = command.Schedule
	EnqueueScheduled      = command.EnqueueScheduled
	LimitDelayIDs         = command.LimitDelayIDs
	DeleteTrash           = command.DeleteTrash
	PutTrashTime          = command.PutTrashTime
	TrashCause            = command.TrashCause
	AppendToStream        = command.AppendToStream
	StoreOffset           = command.StoreOffset
	DeleteStreamName      = command.DeleteStreamName
	CountSubscription     = command.CountSubscription
	StreamNameKind        = command.StreamNameKind
	RecordClient          = command.RecordClient
	LeaderResumed         = command.LeaderResumed
	Steps                 = command.Steps
	PutCursor             = command.PutCursor
	AdvanceCursor         = command.AdvanceCursor
	Annotate              = command.Annotate
	ConnectMQTT           = command.ConnectMQTT
	DisconnectMQTT        = command.DisconnectMQTT
	SubscribeMQTT         = command.SubscribeMQTT
	UnsubscribeMQTT       = command.UnsubscribeMQTT
	PublishMQTT           = command.PublishMQTT
	AdvanceMQTT           = command.AdvanceMQTT
	DeleteMQTTSession     = command.DeleteMQTTSession
	DeleteRetained        = command.DeleteRetained
	ChangeSubscriptions   = command.ChangeSubscriptions
	MQTTFilter            = command.MQTTFilter
	MQTTWill              = command.MQTTWill
	MQTTSubscription      = command.MQTTSubscription
	DeleteCursor          = command.DeleteCursor
	CopyToStream          = command.CopyToStream
	PutShovelPosition     = command.PutShovelPosition
	Once                  = command.Once
	Matched               = command.Matched
)

// The types of the commands' fields.
type (
	DestinationKind = command.DestinationKind
	KeptDelivery    = command.KeptDelivery
	MemberBoot      = command.MemberBoot
	Moved           = command.Moved
	Run             = command.Run
	Preview         = command.Preview
	QueueEnd        = command.QueueEnd
	Session         = command.Session
	SettleKind      = command.SettleKind
	Source          = command.Source
	Step            = command.Step
	VhostSettings   = command.VhostSettings
)

// The opcodes of all commands.
const (
	OpPutVhost              = command.OpPutVhost
	OpDeleteVhost           = command.OpDeleteVhost
	OpPutExchange           = command.OpPutExchange
	OpDeleteExchange        = command.OpDeleteExchange
	OpPutQueue              = command.OpPutQueue
	OpDeleteQueue           = command.OpDeleteQueue
	OpPutBinding            = command.OpPutBinding
	OpDeleteBinding         = command.OpDeleteBinding
	OpPurge                 = command.OpPurge
	OpPublish               = command.OpPublish
	OpSettle                = command.OpSettle
	OpExpire                = command.OpExpire
	OpTransaction           = command.OpTransaction
	OpClaim                 = command.OpClaim
	OpDeadLetter            = command.OpDeadLetter
	OpTrim                  = command.OpTrim
	OpMove                  = command.OpMove
	OpDeleteCorrupt         = command.OpDeleteCorrupt
	OpDeleteMessages        = command.OpDeleteMessages
	OpTrashMessages         = command.OpTrashMessages
	OpRelease               = command.OpRelease
	OpClientGone            = command.OpClientGone
	OpLeaderStarted         = command.OpLeaderStarted
	OpDropExclusive         = command.OpDropExclusive
	OpDropTransient         = command.OpDropTransient
	OpConsumerPresence      = command.OpConsumerPresence
	OpDeleteUnused          = command.OpDeleteUnused
	OpUseQueue              = command.OpUseQueue
	OpBodyPart              = command.OpBodyPart
	OpDropUpload            = command.OpDropUpload
	OpMark                  = command.OpMark
	OpMarkRuns              = command.OpMarkRuns
	OpClockOffset           = command.OpClockOffset
	OpAudit                 = command.OpAudit
	OpMemberBoots           = command.OpMemberBoots
	OpFoundCluster          = command.OpFoundCluster
	OpRaiseFeatureLevel     = command.OpRaiseFeatureLevel
	OpPutPolicy             = command.OpPutPolicy
	OpPutPolicies           = command.OpPutPolicies
	OpDeletePolicy          = command.OpDeletePolicy
	OpPutLimit              = command.OpPutLimit
	OpPutUser               = command.OpPutUser
	OpDeleteUser            = command.OpDeleteUser
	OpPutPermission         = command.OpPutPermission
	OpDeletePermission      = command.OpDeletePermission
	OpPutTopicPermission    = command.OpPutTopicPermission
	OpDeleteTopicPermission = command.OpDeleteTopicPermission
	OpAdoptDefaultUser      = command.OpAdoptDefaultUser
	OpMarkNewCluster        = command.OpMarkNewCluster
	OpPutVhostSettings      = command.OpPutVhostSettings
	OpPutShovel             = command.OpPutShovel
	OpPutUpstream           = command.OpPutUpstream
	OpForward               = command.OpForward
	OpPublishOrDefer        = command.OpPublishOrDefer
	OpPutParameter          = command.OpPutParameter
	OpDeleteParameter       = command.OpDeleteParameter
	OpEnqueue               = command.OpEnqueue
	OpPublishEvent          = command.OpPublishEvent
	OpBeginRestore          = command.OpBeginRestore
	OpRestorePart           = command.OpRestorePart
	OpRestoreImage          = command.OpRestoreImage
	OpRestoreMessages       = command.OpRestoreMessages
	OpRestoreShared         = command.OpRestoreShared
	OpFinishRestore         = command.OpFinishRestore
	OpReleaseLinks          = command.OpReleaseLinks
	OpOpenSession           = command.OpOpenSession
	OpMarkLate              = command.OpMarkLate
	OpRecordRecovery        = command.OpRecordRecovery
	OpCreateVhost           = command.OpCreateVhost
	OpPauseQueue            = command.OpPauseQueue
	OpScaleLimits           = command.OpScaleLimits
	OpPutConsoleKey         = command.OpPutConsoleKey
	OpLogOut                = command.OpLogOut
	OpSetDefaultLogin       = command.OpSetDefaultLogin
	OpPreviewed             = command.OpPreviewed
	OpSchedule              = command.OpSchedule
	OpEnqueueScheduled      = command.OpEnqueueScheduled
	OpLimitDelayIDs         = command.OpLimitDelayIDs
	OpDeleteTrash           = command.OpDeleteTrash
	OpPutTrashTime          = command.OpPutTrashTime
	OpAppendToStream        = command.OpAppendToStream
	OpStoreOffset           = command.OpStoreOffset
	OpDeleteStreamName      = command.OpDeleteStreamName
	OpCountSubscription     = command.OpCountSubscription
	OpRecordClient          = command.OpRecordClient
	OpLeaderResumed         = command.OpLeaderResumed
	OpSteps                 = command.OpSteps
	OpPutCursor             = command.OpPutCursor
	OpAdvanceCursor         = command.OpAdvanceCursor
	OpAnnotate              = command.OpAnnotate
	OpChangeSubscriptions   = command.OpChangeSubscriptions
	OpConnectMQTT           = command.OpConnectMQTT
	OpDisconnectMQTT        = command.OpDisconnectMQTT
	OpSubscribeMQTT         = command.OpSubscribeMQTT
	OpUnsubscribeMQTT       = command.OpUnsubscribeMQTT
	OpPublishMQTT           = command.OpPublishMQTT
	OpAdvanceMQTT           = command.OpAdvanceMQTT
	OpDeleteMQTTSession     = command.OpDeleteMQTTSession
	OpDeleteRetained        = command.OpDeleteRetained
	OpDeleteCursor          = command.OpDeleteCursor
	OpCopyToStream          = command.OpCopyToStream
	OpPutShovelPosition     = command.OpPutShovelPosition
	OpOnce                  = command.OpOnce
	OpMatched               = command.OpMatched
)

// The outcomes of a command. See [command.Code].
const (
	OK                 = command.OK
	NoRoute            = command.NoRoute
	ContentTooLarge    = command.ContentTooLarge
	AccessRefused      = command.AccessRefused
	NotFound           = command.NotFound
	ResourceLocked     = command.ResourceLocked
	PreconditionFailed = command.PreconditionFailed
	CommandInvalid     = command.CommandInvalid
	NotAllowed         = command.NotAllowed
	NotImplemented     = command.NotImplemented
	InternalError      = command.InternalError
	StaleTerm          = command.StaleTerm
	SequenceTooOld     = command.SequenceTooOld
	QueueFull          = command.QueueFull
)

// The destination kinds of a binding.
const (
	ToQueue    = command.ToQueue
	ToExchange = command.ToExchange
)

// The kinds of settlement. See [command.SettleKind].
const (
	Acknowledge   = command.Acknowledge
	Reject        = command.Reject
	Return        = command.Return
	Unclaim       = command.Unclaim
	Requeue       = command.Requeue
	Unseen        = command.Unseen
	Undeliverable = command.Undeliverable
)

// Limits of commands.
const (
	MaxAdoptions             = command.MaxAdoptions
	MaxBody                  = command.MaxBody
	MaxDescriptionBytes      = command.MaxDescriptionBytes
	MaxEnqueued              = command.MaxEnqueued
	MaxHashBytes             = command.MaxHashBytes
	MaxInlineBody            = command.MaxInlineBody
	RetainedPending          = command.RetainedPending
	MaxStreamBody            = command.MaxStreamBody
	MaxMoved                 = command.MaxMoved
	MaxNameBytes             = command.MaxNameBytes
	MaxPermissions           = command.MaxPermissions
	MaxProducerBytes         = command.MaxProducerBytes
	MaxTopicPermissions      = command.MaxTopicPermissions
	MaxTransactionBytes      = command.MaxTransactionBytes
	MaxTransactionOperations = command.MaxTransactionOperations
	MaxUploadBytes           = command.MaxUploadBytes
	MaxUserTags              = command.MaxUserTags
	MaxUsers                 = command.MaxUsers
	MaxVhostTags             = command.MaxVhostTags
)

// ErrEntry means that a log entry was not produced by a Batch of a supported version.
var ErrEntry = command.ErrEntry

// OpcodeOf returns the opcode of a command.
func OpcodeOf(c Command) Opcode { return command.OpcodeOf(c) }

// Size returns an upper bound on the number of bytes that Batch.Append adds for c.
func Size(c Command) int { return command.Size(c) }

// Check returns an error if Apply could not decode c, which would stop every node. Commands built
// from client input must be checked before they are proposed.
func Check(c Command) error { return command.Check(c) }

// The values of StreamNameKind.
const (
	PublisherName = command.PublisherName
	OffsetName    = command.OffsetName
)

// The values of TrashCause.
const (
	TrashRequested = command.TrashRequested
	TrashEnded     = command.TrashEnded
	TrashForDisk   = command.TrashForDisk
	TrashForMemory = command.TrashForMemory
	TrashForCount  = command.TrashForCount
)
