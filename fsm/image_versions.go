package fsm

import (
	"bytes"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/internal/tables/marks"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/realtime"
	"github.com/warrenmq/warren/fsm/store"
)

// An encoded state is a sequence of msgpack arrays: the base image, whose first field is the
// version, then one section for each version above 2. Released arrays are frozen, because msgpack
// requires their exact field count. New state goes into a new section with a new version.

const oldestImageVersion = 2

// sectionV3 is the state that image version 3 adds.
type sectionV3 struct {
	FeatureLevel   uint16
	StrategyExempt []uint64
}

// keptPoliciesSection is the state that image version 10 adds.
type keptPoliciesSection struct {
	Kept policy.KeptImages
}

// sectionV11 is the state that image version 11 adds.
type sectionV11 struct {
	Limits  []limitImage
	Matches []policy.MatchesImage
	Shovels parameters.Records

	ProducerVhosts []uint64 // one for each of image.Producers
}

// federationSection is the state that image version 16 adds.
type federationSection struct {
	Upstreams parameters.Records
}

// sectionV17 is the state that image version 17 adds.
type sectionV17 struct {
	RealTime realtime.Table
	Marks    []marks.Image
}

// linkHoldSection is the state that image version 20 adds.
type linkHoldSection struct {
	LinksHeld bool
}

// workQueuesSection is the state that image version 26 adds.
type workQueuesSection struct {
	Paused   []uint64 // queue numbers, ascending
	DelayIDs []delayid.Image
}

// sectionV30 is the state that image version 30 adds.
type sectionV30 struct {
	Combinable    policy.CombinableImages
	DelayIDLimit  uint32
	DelayOrigins  [][]byte         // one for each of workQueuesSection.DelayIDs
	Uncounted     []uncountedImage // ascending by queue
	CursorOrigins []uint64         // one for each of streamsSection.Cursors
}

// eachSection calls code, which encodes or decodes, for each msgpack array that an image of the
// given version consists of.
func (i *image) eachSection(version uint16, code func(section any) error) error {
	sections := [...]any{
		0:  i,
		3:  &i.v3,
		4:  &i.accounts,
		5:  &i.v5,
		6:  &i.restore,
		7:  &i.sessions,
		9:  &i.streams,
		10: &i.keptPolicies,
		11: &i.v11,
		14: &i.annotated,
		15: &i.mqtt,
		16: &i.federation,
		17: &i.v17,
		19: &i.mqttQueues,
		20: &i.linkHold,
		22: &i.nativeClients,
		23: &i.holds,
		24: &i.earlierTTLs,
		26: &i.workQueues,
		28: &i.scale,
		30: &i.v30,
	}
	for added, section := range sections {
		if section != nil && added <= int(version) {
			if err := code(section); err != nil {
				return err
			}
		}
	}
	return nil
}

// newImageEncoder returns an encoder that writes each struct as an array of its exported fields.
func newImageEncoder(w io.Writer) *msgpack.Encoder {
	e := msgpack.NewEncoder(w)
	e.UseCompactInts(true)
	e.UseArrayEncodedStructs(true)
	return e
}

// refuseNewerImage returns an error if the encoded state has a version that is too new to read.
func refuseNewerImage(b []byte) error {
	newest := featureLevels[MaxFeatureLevel()].imageVersion
	if version, err := readImageVersion(b); err == nil && version > uint64(newest) {
		return fmt.Errorf("snapshot image version is %d, this release reads up to %d: %w",
			version, newest, store.ErrNewerFormat)
	}
	return nil
}

// allowsSharedFiles reports whether the encoded state has reached feature.SharedFiles.
func allowsSharedFiles(b []byte) bool {
	version, err := readImageVersion(b)
	return err == nil && version >= uint64(featureLevels[feature.SharedFiles].imageVersion)
}

// decodeImage is the inverse of pieces, for an image that refuseNewerImage has accepted.
func decodeImage(b []byte) (*image, error) {
	version, err := readImageVersion(b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("decode state: %w", err)
	case version < oldestImageVersion:
		return nil, fmt.Errorf("snapshot image version %d predates the first release", version)
	}
	i := new(image)
	if err := i.eachSection(uint16(version), msgpack.NewDecoder(bytes.NewReader(b)).Decode); err != nil {
		return nil, fmt.Errorf("decode state: %w", err)
	}
	if i.v3.FeatureLevel > MaxFeatureLevel() {
		return nil, unsupportedLevel(i.v3.FeatureLevel)
	}
	return i, nil
}

func readImageVersion(b []byte) (uint64, error) {
	d := msgpack.NewDecoder(bytes.NewReader(b))
	if _, err := d.DecodeArrayLen(); err != nil {
		return 0, err
	}
	return d.DecodeUint64()
}
