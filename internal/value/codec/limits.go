package codec

// Defaults of Limits.
const (
	// DefaultMaxBytes limits one encoded unit, in bytes.
	DefaultMaxBytes = 1 << 20
	// DefaultMaxDepth limits how deeply values contain each other in place (a struct in an array
	// in an interface …), in levels. Pointers, slices and maps do not count, so a linked list may
	// be as long as MaxBytes allows.
	DefaultMaxDepth = 500
	// DefaultMaxNodes limits the number of references that one call visits. If MaxBytes is greater,
	// it is the default instead. A reference takes at least a byte, so only memory that is visited
	// repeatedly reaches this limit first.
	DefaultMaxNodes = 8 << 20
)

// entryDepth is the depth of a map's keys and elements, which lie one level inside their object.
const entryDepth = 1

// Limits restricts the values that Encode writes and Decode accepts. A zero field means its
// default.
type Limits struct {
	MaxBytes int // bytes of one encoded unit
	MaxDepth int // levels of values that contain each other in place
	MaxNodes int // number of references visited in one call
}

// WithDefaults returns the limits with a default in each zero field.
func WithDefaults(l Limits) Limits {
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

// MaxJSONDepth limits the nesting of JSON, in levels. encoding/json reads no more.
const MaxJSONDepth = 10_000
