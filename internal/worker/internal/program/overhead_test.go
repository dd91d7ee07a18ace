package program_test

import (
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// The namespace grows to twice the memory of its calls.
func TestNamespaceExplainsTheMemoryOfItsProcess(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	call := func(method string, args ...any) *tasks.Info {
		task := u.program.Method(method, args...)
		task.Namespace, task.Memory = "table", 96<<20
		return u.run(task)
	}
	process := func(method string, args ...any) (id int) {
		t.Helper()
		info := call(method, args...)
		u.must(info.Err())
		u.must(info.Decode(&id))
		return id
	}
	first := process("Table.Add")
	for i := range 7 {
		if process("Table.Add") != first {
			t.Fatalf("row %d has needed a new process", i+2)
		}
	}
	if process("Table.Use", 80) != first {
		t.Error("a call within its memory has needed a new process")
	}
	u.expectFailure(call("Table.Use", 2000), "memory", "out of memory: limit 96MiB")
	if loaded := process("Table.Use", 80); process("Table.Use", 80) != loaded {
		t.Error("the process that has loaded the namespace was replaced")
	}
}

func TestStoringTakesNothingFromTheMemoryOfAMethod(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	call := func(namespace, method string, arg int) *tasks.Info {
		task := u.program.Method(method, arg)
		task.Namespace, task.Memory = namespace, 96<<20
		return u.run(task)
	}
	var processes [2]int
	for i, links := range []int{1_500_000, 1} {
		info := call("chain", "Chain.Grow", links)
		u.must(info.Err())
		u.must(info.Decode(&processes[i]))
	}
	if processes[0] != processes[1] {
		t.Error("the process that has stored the chain was replaced")
	}
	// The kernel permits this amount, and the namespace overhead for storing must not excuse it.
	// The tests share a farm, and a namespace that another test has filled would explain the
	// memory.
	u.expectFailure(call("empty-table", "Table.Use", 170), "memory", "out of memory: limit 96MiB")
}

func TestProcessKeepsItsCacheWhileTheNamespaceShrinksALittle(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	task := u.program.Method("Backlog.Take")
	task.Namespace = "backlog"
	var processes [4]int
	for i := range processes {
		info := u.run(task)
		u.must(info.Err())
		u.must(info.Decode(&processes[i]))
		if processes[i] != processes[0] {
			t.Fatalf("call %d has needed a new process", i+1)
		}
	}
}
