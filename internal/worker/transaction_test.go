package worker

import (
	"testing"

	"farm/internal/api"
)

// A transaction waits out an election, but asks for a rerun if its value is gone.
func TestLargeValueOfTransaction(t *testing.T) {
	s := newMemoryParts()
	s.failures = 3
	l := startLarge(t, s, nil)
	run := func(task string, parts *memoryParts) *api.Complete {
		i := l.inNamespace("", 0, task, "append y 1", nil)
		i.GetAssign().Shared = &api.Shared{Own: "own", Namespaces: []*api.SharedNamespace{
			{Stamp: &api.Stamp{Namespace: "other", Version: 3}, Items: []*api.Item{parts.inChunks("v/x", append([]byte(task), make([]byte, 300_000)...))}},
			{Stamp: &api.Stamp{Namespace: "own"}},
		}}
		l.send(i)
		return l.report(task, 1)
	}
	if c := run("a", s); c.Ending != api.Ending_SUCCESS || len(c.Put) > 0 || len(c.Access.GetReads()) != 2 || len(c.Access.Writes) != 1 {
		t.Errorf("after failed transfers: %v", c)
	}
	if c := run("b", newMemoryParts()); c.Ending != api.Ending_INCOMPLETE || len(c.Access.GetReads()) != 2 {
		t.Errorf("without the chunks: %v", c)
	}
}
