package fsm

import (
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/run/overlay"
	"farm/scheduler"
)

// A machine in memory applies entries, and keeps its records when it forgets the deleted ones.
func TestMachineInMemory(t *testing.T) {
	applied := 0
	m, err := InMemory(func(Applied) { applied++ })
	if err != nil {
		t.Fatal(err)
	}
	patch := &scheduler.Delta{Put: []scheduler.Item{{Key: "x", Value: []byte("kept")}}}
	var command scheduler.Command = &scheduler.Submit{ID: "t", Namespace: "a", Kind: scheduler.Patch, Body: patch.Encode()}
	for index := range uint64(overlay.CompactEvery) {
		m.Apply(&raft.Log{Index: index + 1, Term: 1, Data: EncodeEntry(1, []scheduler.Command{command})})
		command = &scheduler.Tick{}
	}
	if applied != overlay.CompactEvery {
		t.Errorf("the machine has reported %d entries, want %d", applied, overlay.CompactEvery)
	}
	if m.overlay.Get("i/a/x") == nil {
		t.Error("the item is lost")
	}
}
