package fsm

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/fsm/overlay"
	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// describeNamespaces returns the content versions and items of namespaces as text. part reads the
// chunks.
func describeNamespaces(s *scheduler.State, names []string, part func(chunk.Hash) []byte) (text string) {
	for _, name := range names {
		text += fmt.Sprintln(s.ContentVersion(name))
		s.StoredItems(name, 0, func(it record.Item, version uint64) {
			single, _, _ := s.Stored(name, it.Key)
			text += fmt.Sprintf("%s %d %q %q\n", it.Key, version, it.Value, single.Value)
			if it.Manifest != nil {
				text += fmt.Sprintf("%q\n", part(it.Manifest.Chunks[0]))
			}
		})
	}
	return text
}

// TestPinsKeepTheirVersion changes and drops namespaces, and compares each pin with the state that
// it had.
func TestPinsKeepTheirVersion(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	names, index := []string{"a", "b"}, uint64(0)
	apply := func(commands ...record.Command) {
		m.mu.Lock()
		defer m.mu.Unlock()
		index++
		m.state.Advance(int64(index))
		for _, c := range commands {
			m.state.Step(c)
		}
		m.state.Effects()
		m.pos.Applied, m.dirty = index, true
	}
	rapid.Check(t, func(t *rapid.T) {
		want, held := map[uint64]string{}, map[uint64]string{}
		for range 40 {
			c := &record.Submit{ID: fmt.Sprint("t", index), Namespace: rapid.SampledFrom(names).Draw(t, "namespace"), Kind: record.Patch}
			key, value := rapid.SampledFrom([]string{"x", "y", "z"}).Draw(t, "key"), fmt.Append(nil, index)
			switch rapid.IntRange(-3, 5).Draw(t, "event") {
			case -3, -2:
				at := m.Hold(1)
				m.View(func(s *scheduler.State) { held[at] = describeNamespaces(s, names, s.Part) })
				continue
			case -1:
				if len(held) > 0 {
					at := rapid.SampledFrom(slices.Sorted(maps.Keys(held))).Draw(t, "released")
					m.Release(1, at)
					delete(held, at)
				}
				continue
			case 0:
				at := m.Pin()
				m.View(func(s *scheduler.State) { want[at] = describeNamespaces(s, names, s.Part) })
				continue
			case 1:
				c.Kind = record.Drop
			case 2:
				c.Body = (&record.Delta{Delete: []string{key}}).Encode()
			case 3:
				parts := &chunk.Manifest{Size: uint64(len(value)), Chunks: []chunk.Hash{chunk.HashOf(value)}}
				apply(&record.Upload{Hash: parts.Chunks[0], Bytes: value})
				c.Kind, c.Body = record.PatchChunks, (&record.Delta{Put: []record.Item{{Key: key, Manifest: parts}}}).Encode()
			default:
				c.Body = (&record.Delta{Put: []record.Item{{Key: key, Value: value}}}).Encode()
			}
			apply(c)
		}
		maps.Copy(want, held)
		m.overlay.SweepPins(&m.mu)
		m.View(func(*scheduler.State) {
			for at, text := range want {
				if got := describeNamespaces(m.Pinned(at, names), names, m.Part); got != text {
					t.Fatalf("index %d has\n%s\nwant\n%s", at, got, text)
				}
			}
		})
	})
	m.overlay.SweepPins(&m.mu)
	m.overlay.SweepPins(&m.mu)
	if left := m.overlay.PastBytes(); left > 0 {
		t.Errorf("unused pins keep %d bytes", left)
	}
}

func TestOldPinsEndAtTheLimit(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	value := make([]byte, overlay.MaxPastBytes/4)
	for index := range uint64(6) {
		m.pos.Applied = index + 1
		m.Pin()
		m.mu.Lock()
		m.overlay.Put("i/a/x", value)
		m.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Pinned(3, nil) != nil {
		t.Error("a pin beyond the limit has stayed")
	}
	if m.Pinned(4, nil) == nil {
		t.Error("a pin within the limit has ended")
	}
	if kept := m.overlay.PastBytes(); kept > overlay.MaxPastBytes {
		t.Errorf("the pins keep %d bytes", kept)
	}
}
