package compat

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// Earlier attempts move to disk, and the memory gets a limit, only when the last node is upgraded. A task that has
// attempts from both sides of the upgrade shows all of them.
func TestHistoryAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level6)
	m.lead(newNode)
	const source = `import ("fmt"; "strings"); fmt.Print("tried"); panic(strings.Repeat("503 ", 100))`
	s, err := m.Submit(m.ctx, tasks.Task{Source: source, Retries: 2, Backoff: 1})
	m.must(err)
	checkHistory := func(attempts int) {
		t.Helper()
		_, _ = s.Wait(m.ctx) // the task fails
		i, err := s.Get(m.ctx)
		m.must(err)
		if len(i.Causes) != attempts || len(i.Earlier) != attempts-1 {
			t.Fatalf("%d causes and %d earlier attempts after %d attempts", len(i.Causes), len(i.Earlier), attempts)
		}
		for n, e := range i.Earlier {
			if e.Number != n+1 || e.Stdout != "tried" {
				t.Errorf("earlier attempt %d has the number %d and the output %q", n+1, e.Number, e.Stdout)
			}
			if want := fmt.Sprintf("attempt %d: ", n+1); !strings.HasPrefix(i.Causes[n], want) {
				t.Errorf("cause %d is %q", n+1, i.Causes[n])
			}
		}
	}
	checkHistory(3)
	m.compare()

	m.upgradeAll()
	_, err = m.Retry(m.ctx, s.ID)
	m.must(err)
	checkHistory(6)
	m.compare()
	m.replay()
}
