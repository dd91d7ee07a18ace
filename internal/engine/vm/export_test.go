package vm

// TurnOffOptimizations makes a new machine compile everything in modePlain. Its program must not
// pass small arrays to or from native code, nor call their methods through interfaces.
func (m *Machine) TurnOffOptimizations() { m.minMode = modePlain }
