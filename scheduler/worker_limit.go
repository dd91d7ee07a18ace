package scheduler

// firstMaxWorkers is the greatest number of workers below the level manyWorkers.
const firstMaxWorkers = 1_000

// maxWorkers returns the greatest number of workers.
func maxWorkers(level uint64) int {
	if level < manyWorkers {
		return firstMaxWorkers
	}
	return MaxWorkers
}
