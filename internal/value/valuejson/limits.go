package valuejson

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
