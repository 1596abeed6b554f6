package amqpcheck

import "github.com/warrenmq/warren/broker/internal/test/nativecheck"

// The workload of native clients that runs beside a Workload. The chaos runs cannot import its package.
type (
	NativeConfig   = nativecheck.Config
	NativeWorkload = nativecheck.Workload
	NativeResult   = nativecheck.Result
	NativeTimeline = nativecheck.Timeline
	NativePeriod   = nativecheck.Period
	NativeTerm     = nativecheck.Term
	NativeTrouble  = nativecheck.Trouble

	NativeTroubleKind = nativecheck.TroubleKind
	NativeCause       = nativecheck.Cause
)

// The kinds of a NativeTrouble that chaos runs record.
const (
	NativeDown     = nativecheck.Down
	NativeImpaired = nativecheck.Impaired
)

// StartNative starts the native clients, which the caller must stop.
func StartNative(c NativeConfig) *NativeWorkload { return nativecheck.Start(c) }
