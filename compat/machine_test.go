package compat

import "strings"

// checkNoMachines checks that a worker machine ends with a clear error while a node runs the release.
func (m *mixed) checkNoMachines() {
	m.t.Helper()
	for _, node := range []int{oldNode, newNode} {
		if out, err := m.command(current, "worker", "--join", m.nodes.Addrs()[node]); err == nil || !strings.Contains(out, "need feature level 3") {
			m.t.Fatalf("farm worker at %s: %v\n%s", m.describe(node), err, out)
		}
	}
}
