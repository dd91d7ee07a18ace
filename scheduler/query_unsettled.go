package scheduler

// UnsettledTasks calls fn for each live task that the next Settle writes, with the two parts of its key and its memory
// in bytes. It skips the given number of changed tasks, and returns the number of all. limit is the memory of all live tasks.
func (s *State) UnsettledTasks(skip int, fn func(prefix, id string, bytes int)) (changed, limit int) {
	for _, t := range s.dirtyTasks[skip:] {
		if !t.State.Final() {
			fn("q/", t.ID, int(t.counted))
		}
	}
	return len(s.dirtyTasks), int(s.memory.tasks)
}
