package codec

// Tests make encodings by hand with these parts of the format.
const (
	NamedFlag   = namedFlag
	MaxZoneName = maxZoneName
	ZoneAt      = zoneKindOffset
	ZoneLocal   = zoneLocal
	ZoneNamed   = zoneNamed
)

var (
	AppendTime = appendTime
	FixedZone  = fixedZone
)
