package scheduler

// maxKeys returns the greatest number of keys of all queues.
func maxKeys(level uint64) int {
	if level < QueueLimits {
		return MaxKeys
	}
	return MaxKeysTotal
}

// maxUniques returns the greatest number of held unique keys. From the level QueueLimits on, the
// tasks of one full queue cannot hold them all.
func maxUniques(level uint64) int {
	if level < QueueLimits {
		return MaxUniques
	}
	return MaxLiveTotal
}

// MaxNeedsSets is the number of different sets of needs that live tasks can have.
const MaxNeedsSets = 1_000
