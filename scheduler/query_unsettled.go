package scheduler

// UnsettledTasks helps a node to estimate the memory of its next flush. The record of a live task
// is written only by Settle, so an estimate from the written records would miss a burst of
// submissions.
//
// UnsettledTasks calls fn for each live task that has changed since the last Settle, with the
// prefix and ID that form its key, and with its memory in bytes. changed is the number of all
// changed tasks, including the finished ones. Pass it as skip to the next call before a Settle: if
// one call returns 100 and five further tasks change, the next call visits only these five.
//
// A task that fn has counted can end before the flush. So the caller should cap its sum at limit,
// the memory of all live tasks.
func (s *State) UnsettledTasks(skip int, fn func(prefix, id string, bytes int)) (changed, limit int) {
	for _, t := range s.dirtyTasks[skip:] {
		if !t.State.Final() {
			fn("q/", t.ID, int(t.counted))
		}
	}
	return len(s.dirtyTasks), int(s.memory.tasks)
}
