package fsm

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"farm/scheduler/record"
)

// One batch of entries, as in the replay of a log, changes few bytes at first. bbolt's own figures
// show what the flushes write.
func TestFlushIsBounded(t *testing.T) {
	const limit, tasks, perEntry = 512 << 10, 2000, 5
	id := func(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) }
	submit := func(id string, bytes int) record.Command {
		return &record.Submit{ID: id, Kind: record.Run, Delay: int64(time.Hour), Body: make([]byte, bytes)}
	}
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	m.costLimit = limit
	var written, largest int64
	m.hook = func(string) {
		stats := m.store.db.Stats()
		total := stats.TxStats.GetPageAlloc()
		largest, written = max(largest, total-written), total
	}
	for _, step := range []struct {
		name    string
		count   int
		command func(i int) record.Command
	}{
		{"new tasks", tasks, func(i int) record.Command { return submit(id(i), 900) }},
		{"ends of scattered tasks", 300, func(i int) record.Command { return &record.Cancel{ID: id(i)} }},
		{"large tasks", 200, func(i int) record.Command { return submit("large"+id(i), 10_000) }},
		{"small tasks between large ones", 200, func(i int) record.Command { return submit("large"+id(i)+"x", 1) }},
	} {
		var batch []*raft.Log
		for first := 0; first < step.count; first += perEntry {
			var commands []record.Command
			for i := range perEntry {
				commands = append(commands, step.command(first+i))
			}
			index := m.Applied() + uint64(len(batch)) + 1
			batch = append(batch, &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: EncodeEntry(1, commands)})
		}
		largest = 0
		m.ApplyBatch(batch)
		mustHash(t, m)
		if most := int64(limit * 3 / 2); largest > most { // the last entry of a generation exceeds the limit
			t.Errorf("%s: a flush has written %d KiB, want at most %d", step.name, largest>>10, most>>10)
		}
	}
}

func TestFieldsOfBbolt(t *testing.T) {
	stack := reflect.TypeFor[bbolt.Cursor]().Field(stackField)
	page := stack.Type.Elem().Field(pageField)
	header := page.Type.Elem()
	got := fmt.Sprintln(stack.Name, page.Name, header.Field(idField).Name, header.Field(countField).Name, header.Field(overflowField).Name)
	if want := "stack page id count overflow\n"; got != want {
		t.Errorf("pageAt reads the fields %q, want %q", got, want)
	}
}
