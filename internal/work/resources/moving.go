package resources

// This file estimates the cost of moving a namespace to another worker. A worker adds the time that
// its own loads have taken. The estimate is a rule of the scheduler, so a change needs a new
// feature level.

const (
	// StayingBytes is the size from which a namespace should rather wait for its busy worker than
	// move. Maps and small objects of this size load in about a tenth of a second, which is the
	// shortest wait on a worker.
	StayingBytes = 256 << 10
	// CostlyMoveBytes is the size from which even a plain list lengthens that wait. Below feature
	// level 7 it replaces StayingBytes.
	CostlyMoveBytes = 1 << 20

	nanosecondsPerByte = 10 // to fetch, decode and outline a value
)

// MoveCost returns the time in nanoseconds that a worker needs to load a namespace. It is 0 for a
// small namespace.
func MoveCost(bytes int64) int64 {
	if bytes < CostlyMoveBytes {
		return 0
	}
	return bytes * nanosecondsPerByte
}
