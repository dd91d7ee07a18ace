package program

// SetPlaces replaces the sizes of the pool that follow from the limit of open files, and the memory
// of the worker.
func (e *Executor) SetPlaces(receivers, contexts int, memory int64) {
	e.Agent.Lock()
	defer e.Agent.Unlock()
	e.receiverPlaces, e.contexts.extraPlaces, e.cfg.Limits.OverheadBytes = receivers, contexts, memory
}
