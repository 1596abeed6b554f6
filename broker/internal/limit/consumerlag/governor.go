package consumerlag

import (
	"sync"
	"time"
)

const (
	// minLead is the number of undelivered messages below which publishers never wait. It keeps
	// consumers busy while the next entry commits.
	minLead = 1024

	watchTime = 200 * time.Millisecond // for which consumers must be behind before a trial
	fillTime  = 200 * time.Millisecond // that a trial at most waits for publishers to fill their windows
	trialTime = 50 * time.Millisecond  // for which it then measures
	checkTime = 100 * time.Millisecond // interval between checks of the gain
	paceTime  = 5 * time.Second        // after which the rates without pacing are measured again

	// The rest after a trial without a lasting gain grows from minRest to maxRest.
	minRest    = 250 * time.Millisecond
	maxRest    = 30 * time.Second
	restGrowth = 4
	lasting    = 2 * time.Second
)

// Delivery rates, as fractions of the publish rate without pacing.
const (
	hopeless  = 0.1     // no trial below this
	keepingUp = 0.9     // no trial above this
	tolerable = 1.0 / 3 // no pacing below this
)

// Delivery rates, as multiples of that without pacing.
const (
	trialGain  = 1.4  // starts the pacing
	pacingGain = 1.05 // continues it
)

const (
	catchUp   = 0.25 // share of the deliveries that reduce the lead instead of admitting a publish
	headStart = 1.3  // delivery rate that is assumed after a trial, as a multiple of the needed one
	smoothing = 0.25 // weight of the latest measurement in a rate
)

type phase uint8

const (
	watching phase = iota
	trying
	pacing
)

var measureTime = [...]time.Duration{watching: watchTime, trying: trialTime, pacing: checkTime}

// Governor paces the publishers of one queue. The zero value is ready. Safe for concurrent use.
type Governor struct {
	mu      sync.Mutex
	phase   phase
	lead    int     // messages published and not delivered since the queue last had none to deliver
	maxLead float64 // at which publishers wait while pacing

	since                time.Time // start of the current measurement; zero if there is none
	published, delivered int       // during it

	// Messages per second without pacing, and with it.
	freePublishes, freeDeliveries, deliveries float64

	tried time.Time     // start of the last trial
	rest  time.Duration // from then until the next
}

// Published counts messages that have reached the queue, from publishers that obey Holds.
func (g *Governor) Published(n int, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lead += n
	g.published += n
	g.advance(now)
}

// Delivered counts deliveries. drained says that a consumer could have taken more.
func (g *Governor) Delivered(n int, drained bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.delivered += n
	g.maxLead -= catchUp * float64(n)
	if g.lead = max(g.lead-n, 0); drained {
		g.lead, g.maxLead = 0, 0
	}
	if drained && g.phase == watching {
		g.since = time.Time{}
	}
}

// Holds reports whether a publisher should wait now. arrived is when its latest message came in.
func (g *Governor) Holds(now, arrived time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.phase == trying && arrived.After(g.since) && now.Sub(g.tried) < fillTime {
		g.since = time.Time{} // it still competes with the consumers
	}
	g.advance(now)
	return g.lead >= minLead && (g.phase == trying || g.phase == pacing && float64(g.lead) >= g.maxLead)
}

// advance ends the current measurement if it is complete, and acts on it.
func (g *Governor) advance(now time.Time) {
	switch elapsed := now.Sub(g.since); {
	case g.since.IsZero():
	case elapsed < measureTime[g.phase]:
		return
	case g.phase == watching:
		g.considerTrial(now, float64(g.published)/elapsed.Seconds(), float64(g.delivered)/elapsed.Seconds())
	default:
		g.checkGain(now, float64(g.delivered)/elapsed.Seconds())
	}
	g.since, g.published, g.delivered = now, 0, 0
}

func (g *Governor) considerTrial(now time.Time, publishes, deliveries float64) {
	// Both rates fall slowly, so that one bad moment does not make pacing look like a gain.
	g.freePublishes = max(publishes, smooth(g.freePublishes, publishes))
	g.freeDeliveries = max(deliveries, smooth(g.freeDeliveries, deliveries))
	behind := g.lead >= minLead && g.freeDeliveries < keepingUp*publishes
	if behind && deliveries >= hopeless*g.freePublishes && now.Sub(g.tried) >= g.rest {
		g.phase, g.tried = trying, now
	}
}

func (g *Governor) checkGain(now time.Time, deliveries float64) {
	needed := max(pacingGain*g.freeDeliveries, tolerable*g.freePublishes)
	g.deliveries = smooth(g.deliveries, deliveries)
	gains := g.deliveries >= needed
	if g.phase == trying {
		gains = g.lead < minLead || deliveries >= max(needed, trialGain*g.freeDeliveries)
		g.phase, g.maxLead = pacing, float64(g.lead)
		g.deliveries = headStart * needed // a trial is too short to predict the rate
	}
	switch lasted := now.Sub(g.tried); {
	case gains && lasted < paceTime:
	case lasted >= lasting:
		g.phase, g.rest = watching, 0
	default:
		g.phase, g.rest = watching, min(max(restGrowth*g.rest, minRest), maxRest)
	}
}

func smooth(rate, latest float64) float64 { return rate + smoothing*(latest-rate) }
