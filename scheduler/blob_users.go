package scheduler

import (
	"slices"
	"strings"

	"farm/internal/chunk"
)

// userRecordsPerCall is the number of records that one call of ChunkUsers reads.
const userRecordsPerCall = 256

// userPrefixes begin the keys of the records that can refer to chunks, in ascending order.
var userPrefixes = []string{journalFilesPrefix, shownPrefix, stagedPrefix, savedPrefix, "h/", "i/", "j/", "q/", "t/", "u/"}

// ChunkUsers names the jobs, tasks, namespaces and other work that refer to one of the chunks, as in "job render".
// A name can occur more than once. Each call reads only some records: from is empty for the first call, and next for a further one. next is
// empty after the last call.
func (s *State) ChunkUsers(chunks map[chunk.Hash]bool, from string) (users []string, next string) {
	add := func(user string, values []*chunk.Manifest) {
		for _, m := range values {
			if m != nil && slices.ContainsFunc(m.Chunks, func(h chunk.Hash) bool { return chunks[h] }) {
				users = append(users, user)
				return
			}
		}
	}
	read := 0
	for _, prefix := range userPrefixes {
		s.rec.Scan(prefix, max(prefix, from), func(key string, b []byte) bool {
			if read == userRecordsPerCall {
				next = key
				return false
			}
			read++
			add(s.valuesOfRecord(prefix, key[len(prefix):], b))
			return true
		})
		if next != "" {
			return users, next
		}
	}
	for w := range s.lasting(forChunkUsers) {
		add(w.label(), w.held.Manifests())
	}
	return users, ""
}

// valuesOfRecord returns the values in chunks that a record keeps, and the name of their user.
func (s *State) valuesOfRecord(prefix, name string, b []byte) (user string, values []*chunk.Manifest) {
	namespace, _, _ := strings.Cut(name, "/")
	switch prefix {
	case journalFilesPrefix:
		bundle := readBundleRecord(b)
		return "loop " + bundle.loop, []*chunk.Manifest{&bundle.Files}
	case "i/":
		it, _ := readItem(b)
		return "namespace " + namespace, []*chunk.Manifest{it.Manifest}
	case shownPrefix:
		return "the history of namespace " + namespace, []*chunk.Manifest{shownItem(prefix+name, b).Manifest}
	case stagedPrefix:
		member, c := decodeStaged(b)
		for _, it := range c.Put {
			values = append(values, it.Manifest)
		}
		return "the store of namespace " + member, values
	case "u/", savedPrefix:
		for _, it := range mustUndo(b).previous {
			values = append(values, it.Manifest)
		}
		return "the history of namespace " + namespace, values
	case "h/", "j/":
		if j := s.Job(name); !j.released {
			values = j.Attached.Manifests()
		}
		return "job " + name, values
	}
	t := s.Task(name)
	if t.Job != "" {
		return "job " + t.Job, t.keptValues(&s.checkpoints)
	}
	return "task " + name, t.keptValues(&s.checkpoints)
}

// keptValues returns the values in chunks that a task keeps. Some can be nil.
func (t *TaskRecord) keptValues(checkpoints *checkpointList) []*chunk.Manifest {
	values := append(checkpoints.filesOf(t.ID), t.LargeResult, t.OutputFiles())
	if t.holds() {
		values = append(values, t.Options.Attached.Manifests()...)
	}
	if t.Kind == PatchChunks && !t.State.Final() {
		eachManifest(t.Body, func(m *chunk.Manifest) { values = append(values, m) })
	}
	return values
}
