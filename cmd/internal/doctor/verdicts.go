package doctor

import (
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
)

// The thresholds. Keep docs/doctor.md in step.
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

// judgeFsync judges a latency, which detail describes.
func judgeFsync(latency time.Duration, detail string) Result {
	const remedy = "every confirm waits for an fsync; put --data-dir on a local SSD that nothing else keeps busy"
	switch r := result(checkFsync, "%s", detail); {
	case latency > failedFsync:
		return r.as(Fail, remedy)
	case latency > slowFsync:
		return r.as(Warn, remedy)
	default:
		return r
	}
}

// judgeFileLimit judges the limit on open files. used is 0 if no node runs.
func judgeFileLimit(used, limit uint64) Result {
	const remedy = "each client needs a file; raise the hard limit to 65536 (ulimit -n, or LimitNOFILE in systemd)"
	r := result(checkFileLimit, "%d open files allowed", limit)
	if used > 0 {
		r.Detail += fmt.Sprintf(", %d in use", used)
	}
	switch {
	case limit == 0:
		return skip("the platform reports no limit", checkFileLimit)[0]
	case limit <= tooFewFiles:
		return r.as(Fail, remedy)
	case limit < recommendedFiles:
		return r.as(Warn, remedy)
	case used > limit/100*busyFilesPercent:
		return r.as(Warn, "raise the limit (ulimit -n, or LimitNOFILE in systemd), or close idle connections")
	}
	return r
}

func judgeDiskSpace(free, minimum uint64) Result {
	remedy := fmt.Sprintf("publishers are blocked below %d MiB (--min-disk-free); free some space or enlarge the disk", minimum>>20)
	switch r := result(checkDiskSpace, "%d MiB free", free>>20); {
	case free < minimum:
		return r.as(Fail, remedy)
	case free < minimum+lowDisk:
		return r.as(Warn, remedy)
	default:
		return r
	}
}

// judgeClock judges the offset from another node's clock. The measurement's error is not held
// against the clock.
func judgeClock(c httpapi.Clock, other string) Result {
	const remedy = "synchronize the clocks with NTP; certificates, tokens and TTLs after a full restart depend on them"
	r := result(checkClock, "%+.1f ms ± %.1f from %s", c.OffsetSeconds*1000, c.ErrorSeconds*1000, other)
	switch skew := math.Abs(c.OffsetSeconds) - c.ErrorSeconds; {
	case skew > failedSkew.Seconds():
		return r.as(Fail, remedy)
	case skew > largeSkew.Seconds():
		return r.as(Warn, remedy)
	}
	return r
}

func judgeCertificates(list []httpapi.Certificate, now time.Time) (results []Result) {
	if len(list) == 0 {
		return skip("TLS is off", checkCertificates)
	}
	for _, c := range list {
		results = append(results, judgeCertificate(c, now))
	}
	return results
}

func judgeCertificate(c httpapi.Certificate, now time.Time) Result {
	const renew = "replace the file (see warren tls --help); the node reloads it"
	left := c.NotAfter.Sub(now)
	r := result(checkCertificates, "%s: valid until %s (%d days)", c.Use, c.NotAfter.Format(time.RFC3339), left/(24*time.Hour))
	switch {
	case left < 0:
		return result(checkCertificates, "%s: expired at %s", c.Use, c.NotAfter.Format(time.RFC3339)).as(Fail, renew)
	case now.Before(c.NotBefore):
		return result(checkCertificates, "%s: not valid before %s", c.Use, c.NotBefore.Format(time.RFC3339)).
			as(Fail, "check the clocks of this host and of the issuer")
	case left < expiryNotice:
		return r.as(Warn, renew)
	case c.WrongHost:
		r.Detail += ", but not for the advertised host"
		return r.as(Warn, "issue a certificate that names the host in --advertise, or clients that dial it will refuse it")
	}
	return r
}

// judgeExposure judges a node's warning about its ports, which includes the remedies.
func judgeExposure(warning string) Result {
	if warning == "" {
		return result(checkExposure, "none")
	}
	return result(checkExposure, "%s", warning).as(Warn, "change the settings named here, or keep other hosts out with a firewall")
}
