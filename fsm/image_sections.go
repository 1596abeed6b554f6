package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/internal/tables/realtime"
)

// A section is one msgpack array of an encoded image. Released arrays are frozen, with the structs in
// them, because msgpack requires their exact field count. New state goes into a new section, whose
// type and methods are beside its feature. Its load methods are called in image.fill.
type section interface {
	// capture fills the section, without a lock. Equal states must give equal sections.
	capture(v *saver)
	// renumber adds offsets to the numbers in the section, when a backup is restored.
	renumber(by offsets)
}

// saver is what a section is captured from: a view, and the image with the sections before it.
type saver struct {
	*stateView
	image *image
}

// offsets are added to the numbers of vhosts, exchanges, queues and cursors, and to those of users.
type offsets struct{ object, user uint64 }

// sections holds the sections after the first. One with several subjects is named for its image version.
type sections struct {
	v3            sectionV3
	accounts      accountsSection
	v5            sectionV5
	restore       restoreSection
	sessions      sessionsSection
	streams       streamsSection
	keptPolicies  keptPoliciesSection
	v11           sectionV11
	annotated     annotationsSection
	mqtt          mqttSection
	federation    federationSection
	v17           sectionV17
	mqttQueues    mqttQueuesSection
	linkHold      linkHoldSection
	nativeClients clientsSection
	holds         holdsSection
	earlierTTLs   earlierTTLsSection
	workQueues    workQueuesSection
	scale         scaleSection
	v30           sectionV30
	trash         trashSection
	streamNames   streamNamesSection
	streamEnds    streamEndsSection
	defaultLogins defaultLoginsSection
	console       consoleSection
}

type listedSection struct {
	level uint16 // the first feature level whose images have it
	section
}

// list returns the sections in the order of their encoding.
func (i *image) list() []listedSection {
	return []listedSection{
		{0, i},
		{feature.TypedPolicies, &i.v3},
		{feature.Users, &i.accounts},
		{feature.Parameters, &i.v5},
		{feature.Restore, &i.restore},
		{feature.Sessions, &i.sessions},
		{feature.Streams, &i.streams},
		{feature.StreamPolicies, &i.keptPolicies},
		{feature.VhostLimits, &i.v11},
		{feature.AMQP10, &i.annotated},
		{feature.MQTT, &i.mqtt},
		{feature.Federation, &i.federation},
		{feature.MarkRuns, &i.v17},
		{feature.MQTTQueues, &i.mqttQueues},
		{feature.LinkHold, &i.linkHold},
		{feature.Clients, &i.nativeClients},
		{feature.Hold, &i.holds},
		{feature.EarlierTTL, &i.earlierTTLs},
		{feature.WorkQueues, &i.workQueues},
		{feature.ScaledLimits, &i.scale},
		{feature.ScheduledJobs, &i.v30},
		{feature.Trash, &i.trash},
		{feature.StreamProtocol, &i.streamNames},
		{feature.StreamProtocol, &i.streamEnds},
		{feature.DefaultLogin, &i.defaultLogins},
		{feature.Logouts, &i.console},
	}
}

// The sections below mix several features. Do not add to them.

type sectionV11 struct {
	Limits  limitImages
	Matches []policy.MatchesImage
	Shovels parameters.Records

	ProducerVhosts []uint64 // one for each of image.Producers, and captured with them
}

func (i *sectionV11) capture(v *saver) {
	i.Limits.capture(v)
	i.Matches, i.Shovels = v.matches, v.shovels
}

func (i *sectionV11) renumber(by offsets) {
	i.Limits.renumber(by)
	i.Matches = nil // the hash does not cover them, so those of a backup are not trusted
	i.Shovels.Renumber(by.object)
	for n, vhost := range i.ProducerVhosts {
		if vhost != producer.Unscoped {
			i.ProducerVhosts[n] += by.object
		}
	}
}

type sectionV17 struct {
	RealTime realtime.Table
	Marks    marksImages
}

func (i *sectionV17) capture(v *saver) {
	i.RealTime = v.realTime
	i.Marks.capture(v)
}

func (i *sectionV17) renumber(by offsets) { i.Marks.renumber(by) }

type sectionV30 struct {
	Combinable    policy.CombinableImages
	DelayIDLimit  uint32
	DelayOrigins  [][]byte // one for each of workQueuesSection.DelayIDs, and captured with them
	Uncounted     uncountedImages
	CursorOrigins []uint64 // one for each of streamsSection.Cursors, and captured with them
}

func (i *sectionV30) capture(v *saver) {
	i.Combinable, i.DelayIDLimit = v.combinable, v.delayIDLimit
	i.Uncounted.capture(v)
}

func (i *sectionV30) renumber(by offsets) {
	i.Combinable.Renumber(by.object)
	i.Uncounted.renumber(by)
}
