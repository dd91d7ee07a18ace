package host

import "errors"

// RemoveNamespace lets the commit of the running method remove its namespace.
func (t *Task) RemoveNamespace() error {
	switch {
	case t.Method == nil:
		return errors.New("only a method that runs in a namespace can remove it")
	case goroutineID() != servingGoroutine: // a timer of an earlier call would remove the namespace that happens to run
		return errors.New("only the goroutine of the method can remove its namespace: for a later removal, send a message with a delay")
	}
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	t.removes = true
	return nil
}

func (t *Task) removesNamespace() bool {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	return t.removes
}
