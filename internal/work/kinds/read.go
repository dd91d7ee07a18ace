package kinds

// Limits of the reads of deployed objects.
const (
	MaxReadArguments = 128 << 10 // bytes
	MaxReadResult    = 4 << 20   // bytes

	// TinyObjectBytes is the size of the largest object that is cheap to decode after each change.
	// The reads of a larger object share one decoded copy with its calls, so reads and calls take
	// turns.
	TinyObjectBytes = 16 << 10
	// SmallObjectBytes is the size of the largest object that a worker decodes twice, if its reads
	// and calls would otherwise wait long for each other.
	SmallObjectBytes = 1 << 20
)
