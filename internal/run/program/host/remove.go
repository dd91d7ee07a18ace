package host

import "errors"

// RemoveNamespace lets the commit of the running method remove its namespace.
func (t *Task) RemoveNamespace() error {
	switch {
	case t.Method == nil:
		return errors.New("only a method that runs in a namespace can remove it")
	case !t.Method.MayRemove:
		return errors.New("this worker or the farm runs an older version, whose methods cannot remove their namespaces: upgrade all nodes and workers")
	}
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	if current.Load() != t {
		return errNoTask
	}
	t.removes = true
	return nil
}

func (t *Task) removesNamespace() bool {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	return t.removes
}
