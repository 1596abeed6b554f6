package diagnosis

import (
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
)

// The thresholds. Keep docs/operate/doctor.md#checks in step.
const (
	slowFsync   = 25 * time.Millisecond
	failedFsync = 500 * time.Millisecond

	tooFewFiles      = 640 // what a node reserves for its own use
	recommendedFiles = 8192
	busyFilesPercent = 80

	lowDisk = 1 << 30 // bytes above --min-disk-free

	largeSkew  = time.Second
	failedSkew = time.Minute

	expiryNotice = 30 * 24 * time.Hour
)

// JudgeFsync judges a latency, which detail describes.
func JudgeFsync(latency time.Duration, detail string) Result {
	const remedy = "every confirm waits for an fsync; put --data-dir on a local SSD that nothing else keeps busy"
	switch r := Found(Fsync, "%s", detail); {
	case latency > failedFsync:
		return r.As(Fail, remedy)
	case latency > slowFsync:
		return r.As(Warn, remedy)
	default:
		return r
	}
}

// JudgeFileLimit judges the limit on open files. used is 0 if no node runs.
func JudgeFileLimit(used, limit uint64) Result {
	const remedy = "each client needs a file; raise the hard limit to 65536 (ulimit -n, or LimitNOFILE in systemd)"
	r := Found(FileLimit, "%d open files allowed", limit)
	if used > 0 {
		r.Detail += fmt.Sprintf(", %d in use", used)
	}
	switch {
	case limit == 0:
		return Skip("the platform reports no limit", FileLimit)[0]
	case limit <= tooFewFiles:
		return r.As(Fail, remedy)
	case limit < recommendedFiles:
		return r.As(Warn, remedy)
	case used > limit/100*busyFilesPercent:
		return r.As(Warn, "raise the limit (ulimit -n, or LimitNOFILE in systemd), or close idle connections")
	}
	return r
}

// JudgeDiskSpace judges the free bytes of a disk against --min-disk-free.
func JudgeDiskSpace(free, minimum uint64) Result {
	remedy := fmt.Sprintf("the disk counts as full below %d MiB (--min-disk-free); free some space or enlarge the disk", minimum>>20)
	switch r := Found(DiskSpace, "%d MiB free", free>>20); {
	case free < minimum:
		return r.As(Fail, remedy)
	case free < minimum+lowDisk:
		return r.As(Warn, remedy)
	default:
		return r
	}
}

// judgeClock judges the offset from another node's clock. The measurement's error is not held
// against the clock.
func judgeClock(c httpapi.Clock, other string) Result {
	const remedy = "synchronize the clocks with NTP; certificates, tokens and TTLs after a full restart depend on them"
	r := Found(Clock, "%+.1f ms ± %.1f from %s", c.OffsetSeconds*1000, c.ErrorSeconds*1000, other)
	switch skew := math.Abs(c.OffsetSeconds) - c.ErrorSeconds; {
	case skew > failedSkew.Seconds():
		return r.As(Fail, remedy)
	case skew > largeSkew.Seconds():
		return r.As(Warn, remedy)
	}
	return r
}

// JudgeCertificates judges the validity of each certificate.
func JudgeCertificates(list []httpapi.Certificate, now time.Time) (results []Result) {
	if len(list) == 0 {
		return Skip("TLS is off", Certificates)
	}
	for _, c := range list {
		results = append(results, judgeCertificate(c, now))
	}
	return results
}

func judgeCertificate(c httpapi.Certificate, now time.Time) Result {
	const renew = "replace the file (see warren tls --help); the node reloads it"
	left := c.NotAfter.Sub(now)
	r := Found(Certificates, "%s: valid until %s (%d days)", c.Use, c.NotAfter.Format(time.RFC3339), left/(24*time.Hour))
	switch {
	case left < 0:
		return Found(Certificates, "%s: expired at %s", c.Use, c.NotAfter.Format(time.RFC3339)).As(Fail, renew)
	case now.Before(c.NotBefore):
		return Found(Certificates, "%s: not valid before %s", c.Use, c.NotBefore.Format(time.RFC3339)).
			As(Fail, "check the clocks of this host and of the issuer")
	case left < expiryNotice:
		return r.As(Warn, renew)
	case c.WrongHost:
		r.Detail += ", but not for the advertised host"
		return r.As(Warn, "issue a certificate that names the host in --advertise, or clients that dial it will refuse it")
	}
	return r
}

// JudgeExposure judges a node's warning about its ports, which includes the remedies. expected names
// the ports that are open by default.
func JudgeExposure(warning, expected string) Result {
	switch {
	case warning == "" && expected == "":
		return Found(Exposure, "none")
	case warning == "":
		return Found(Exposure, "%s", expected)
	case expected != "":
		warning += "; " + expected
	}
	return Found(Exposure, "%s", warning).As(Warn, "change the settings named here, or keep other hosts out with a firewall")
}
