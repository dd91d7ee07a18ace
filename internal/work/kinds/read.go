package kinds

// Limits of the reads of deployed objects.
const (
	MaxReadArguments = 128 << 10 // bytes
	MaxReadResult    = 4 << 20   // bytes

	// SmallObjectBytes is the size of the largest object that is cheap to decode twice. The reads of
	// a larger object use the process of its calls, and so take turns with them.
	SmallObjectBytes = 1 << 20
)
