package value

// Defaults of CodecLimits.
const (
	// DefaultMaxBytes limits one encoded unit, in bytes.
	DefaultMaxBytes = 1 << 20
	// DefaultMaxDepth limits how deeply values contain each other in place (a struct in an array
	// in an interface …), in levels. Pointers, slices and maps do not count, so a linked list may
	// be as long as MaxBytes allows.
	DefaultMaxDepth = 500
	// DefaultMaxNodes limits the number of references that one call visits, unless MaxBytes is greater. A reference
	// takes at least a byte, so only memory that is visited repeatedly reaches this limit first.
	DefaultMaxNodes = 8 << 20
)

// Defaults of ViewLimits and MarshalOptions.
const (
	// DefaultViewDepth limits the nesting of a JSON view, in levels.
	DefaultViewDepth = 32
	// DefaultViewBytes limits a JSON view, in bytes. A truncated view can exceed it by its
	// closing brackets and truncation marks.
	DefaultViewBytes = 64 << 10
	// DefaultMaxJSON limits the JSON of one value, in bytes.
	DefaultMaxJSON = 256 << 20
)

// CodecLimits restricts the values that Encode writes and Decode accepts. A zero field means its
// default.
type CodecLimits struct {
	MaxBytes int // bytes of one encoded unit
	MaxDepth int // levels of values that contain each other in place
	MaxNodes int // number of references visited in one call
}

func (l CodecLimits) withDefaults() CodecLimits {
	if l.MaxBytes <= 0 {
		l.MaxBytes = DefaultMaxBytes
	}
	if l.MaxDepth <= 0 {
		l.MaxDepth = DefaultMaxDepth
	}
	if l.MaxNodes <= 0 {
		l.MaxNodes = max(DefaultMaxNodes, l.MaxBytes)
	}
	return l
}

// ViewLimits restricts a JSON view. A zero field means its default.
type ViewLimits struct {
	MaxDepth int // levels of nesting
	MaxBytes int // bytes of JSON
}

func (l ViewLimits) withDefaults() ViewLimits {
	if l.MaxDepth <= 0 {
		l.MaxDepth = DefaultViewDepth
	}
	if l.MaxBytes <= 0 {
		l.MaxBytes = DefaultViewBytes
	}
	return l
}
