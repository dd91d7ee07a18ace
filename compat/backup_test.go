package compat

import (
	"fmt"
	"path/filepath"
)

// checkBackup checks that a single upgraded node is enough for a backup with the newest change.
func (m *mixed) checkBackup(number int) {
	m.t.Helper()
	file, restored := filepath.Join(m.t.TempDir(), "backup"), fmt.Sprint("restored-", number)
	m.must(m.Namespace("saved").Set(m.ctx, "number", number))
	for _, args := range [][]string{{"backup", file}, {"backup", "verify", file}, {"restore", "--ns", "saved", "--as", restored, file}} {
		if out, err := m.command(current, args...); err != nil {
			m.t.Fatalf("farm %q: %v\n%s", args, err, out)
		}
	}
	var got int
	m.must(m.Namespace(restored).Get(m.ctx, "number", &got))
	if got != number {
		m.t.Errorf("the backup has the number %d, want %d", got, number)
	}
}
