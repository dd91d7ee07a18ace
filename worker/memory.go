package worker

// ChildMemory returns the resident memory of all child processes in bytes, or 0 if the system does
// not show it. Pages that children share count for each of them.
func (w *Worker) ChildMemory() (bytes int64) {
	w.mu.Lock() // the files of a child stay open while it is in the pool
	defer w.mu.Unlock()
	for _, c := range w.children {
		bytes += c.process.residentBytes()
	}
	return bytes
}
