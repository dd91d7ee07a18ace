package scheduler

// enqueueNamespace makes a namespace a candidate if it has waiting tasks and none that run. If
// some run, their worker may get more.
func (s *State) enqueueNamespace(n *NamespaceRecord) {
	if n.gone || n.running == len(n.tasks) {
		return
	}
	switch {
	case n.running > 0:
		s.assignMore(n)
	case s.delayNamespace(n):
	case n.tasks[0].Kind != Run:
		s.workerless = append(s.workerless, n)
	case n.heapIndex < 0:
		s.placement.enqueueCandidate(candidate{namespace: n})
	}
}

// assignReady carries out tasks that need no worker. Then it assigns candidates to workers, the
// best ones first, until no worker has room for the rest.
func (s *State) assignReady() {
	for len(s.dependencies.ended)+len(s.workerless) > 0 {
		if len(s.dependencies.ended) > 0 {
			s.updateDependents()
			continue
		}
		n := s.workerless[0]
		s.workerless = s.workerless[1:]
		if n.running == 0 && len(n.tasks) > 0 && n.tasks[0].Kind != Run {
			s.carryOut(n)
		}
	}
	for s.full == "" {
		c, w := s.placement.next(s.Level)
		switch {
		case w == nil:
			return
		case c.namespace != nil:
			s.placeNamespace(c.namespace, w)
		default:
			s.assign(c.task, w)
			w.load++
		}
	}
}

// placeNamespace assigns a namespace to a worker. A change of the worker begins a new epoch.
func (s *State) placeNamespace(n *NamespaceRecord, w *Worker) {
	if n.Worker != w.ID || n.Incarnation != w.Incarnation {
		s.Epoch++
		n.Epoch = s.Epoch
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		s.touchNamespace(n)
	}
	w.load++
	s.assignMore(n)
}

// assignMore assigns more tasks of a namespace to its holder. It stops at the limit for tasks
// in advance, and at a task that has limits, needs no worker, or needs another one.
func (s *State) assignMore(n *NamespaceRecord) {
	w := s.placement.worker(n.Worker)
	for n.running < len(n.tasks) && n.running <= w.ahead() && n.tasks[n.running].Kind == Run {
		t := n.tasks[n.running]
		if n.running > 0 && (s.full != "" || w.Drain || w.suspect || !t.bucket.unlimited() || !t.bucket.subqueue.needs.group.has(w)) {
			return
		}
		n.running++
		s.assign(t, w)
	}
}

func (s *State) assign(t *TaskRecord, w *Worker) {
	s.Seq++
	t.seq = s.Seq
	t.State = Running
	t.Attempt++
	t.Worker, t.Incarnation = w.ID, w.Incarnation
	t.Started = s.Clock
	if t.Namespace != "" {
		t.Epoch = s.namespaces[t.Namespace].Epoch
	}
	w.addTask(t)
	w.suspect = w.suspect || t.suspect(s.Level)
	s.running++
	s.placement.countStart(t)
	s.uniqueKeys.release(t, true)
	s.touch(t)
	s.emit(Effect{Kind: Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
}
