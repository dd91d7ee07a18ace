package scheduler

import (
	"errors"
	"fmt"

	"farm/internal/chunk"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
)

// CheckRecords reads the data that Load leaves on disk: finished tasks and jobs, retention classes,
// items, chunks, files and checkpoints. It returns the first problem, or the first error of stop,
// which it calls for each record. Like all reads, it panics if it cannot decode an item.
func (s *State) CheckRecords(stop func() error) (err error) {
	each := func(prefix string, check func(key string, b []byte) error) {
		if err != nil {
			return
		}
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			if problem := check(key, b); problem != nil {
				err = fmt.Errorf("record %q: %w", key, problem)
			} else {
				err = stop()
			}
			return err == nil
		})
	}
	each("p/", checkChunkRecord) // chunks
	each(record.ChunkFilePrefix, s.blobs.Chunks.CheckFileRecord)
	each("i/", func(_ string, b []byte) error { // items of namespaces
		it, _ := namespaces.ReadItem(b)
		return s.blobs.Chunks.CheckComplete(it.Manifest)
	})
	each(record.ReaderCopyPrefix, func(key string, b []byte) error {
		return s.blobs.Chunks.CheckComplete(namespaces.CopiedItem(key, b).Manifest)
	})
	// These records have the changes of loops that a store has yet to commit.
	each(loops.StagedPrefix, func(_ string, b []byte) error {
		_, c := loops.DecodeStaged(b)
		if r := s.blobs.Chunks.DeltaExists(&c); r.Code != record.OK {
			return errors.New(r.Detail)
		}
		return nil
	})
	each(loops.EffectsPrefix, decodes(loops.DecodeEffects))
	// Collect what the live tasks and other work refer to. The finished tasks ("t/") and jobs
	// ("h/") add theirs, and each record that is found is taken off these lists.
	held, bodies, histories := s.liveHolds(), bodySizes{}, historyRecords{}
	for _, t := range s.live.Where((*record.Task).HasFurtherRecords) {
		bodies.add(t)
		histories.add(t)
	}
	each("t/", func(_ string, b []byte) error {
		t, err := record.DecodeTask(b)
		if err != nil {
			return err
		}
		held.addTask(t)
		bodies.add(t)
		histories.add(t)
		return s.blobs.Chunks.CheckComplete(t.LargeResult)
	})
	each(record.BodyPrefix, bodies.check)
	if err == nil && len(bodies) > 0 {
		return fmt.Errorf("%d tasks lack the record of their body", len(bodies))
	}
	each(record.EarlierPrefix, histories.check)
	each(record.CausesPrefix, histories.check)
	if err == nil && len(histories) > 0 {
		return fmt.Errorf("%d records of earlier attempts are missing", len(histories))
	}
	each(active.ReusablePrefix, active.NewReusableTasks(s.rec).Check)
	each(blobs.CheckpointPrefix, s.checkpoints.CheckData)
	each("h/", func(_ string, b []byte) error {
		j, err := record.DecodeJob(b)
		if err == nil {
			held.addJob(j)
		}
		return err
	})
	each(loops.ClosedStepPrefix, decodes(s.steps.Decode))
	each(loops.HistoryFilesPrefix, func(_ string, b []byte) error {
		held.add(&loops.ReadBundleRecord(b).Files)
		return nil
	})
	each(record.MarkersPrefix, decodes(loops.DecodeMarkers))
	each(record.LaterEventPrefix, decodes(record.DecodeLaterEvent))
	s.retention.Check(each)
	ledger.Check(each)
	var bytes uint64
	each(blobs.HoldPrefix, func(key string, b []byte) error {
		h := held[key]
		delete(held, key)
		if n, err := record.ReadNumber(b); err != nil || n != h.references || h.manifest == nil {
			return fmt.Errorf("%d tasks, jobs and schedules hold these files, but the record has another number", h.references)
		}
		bytes += h.manifest.Size
		return s.blobs.Chunks.CheckComplete(h.manifest)
	})
	spares, _ := s.blobs.Files.Spares() // files that nothing holds, but that stay for reuse
	for _, x := range spares {
		each(blobs.SpareKey(blobs.ValueID(x)), func(string, []byte) error { return s.blobs.Chunks.CheckComplete(x) })
	}
	if err == nil && (len(held) > 0 || bytes != s.blobs.Files.Bytes()) {
		return fmt.Errorf("record %q: it counts %d bytes of files instead of %d, and %d values lack their record", blobs.FileBytesKey, s.blobs.Files.Bytes(), bytes, len(held))
	}
	if err != nil {
		return err
	}
	return s.blobs.Files.CheckDefaults()
}

// decodes returns the check for records that only have to be readable.
func decodes[T any](decode func([]byte) (T, error)) func(key string, b []byte) error {
	return func(_ string, b []byte) error {
		_, err := decode(b)
		return err
	}
}

// holds has the values that tasks, jobs and schedules hold as files, by the keys of their records.
type holds map[string]holdCount

type holdCount struct {
	manifest   *chunk.Manifest
	references uint64
}

func (h holds) add(list ...*chunk.Manifest) {
	for _, m := range list {
		key := blobs.HoldKey(blobs.ValueID(m))
		h[key] = holdCount{m, h[key].references + 1}
	}
}

func (h holds) addTask(t *record.Task) {
	if t.Holds() {
		h.add(t.Options.Attached.Manifests()...)
	}
	if m := t.OutputFiles(); m != nil {
		h.add(m)
	}
}

func (h holds) addJob(j *record.Job) {
	if !j.Released {
		h.add(j.Attached.Manifests()...)
	}
}

// liveHolds returns the values that checkpoints hold, and those of the work in memory: live tasks,
// open jobs, steps, schedules and deployments.
func (s *State) liveHolds() holds {
	h := holds{}
	for w := range s.lasting(forHolds) {
		h.add(w.held.Manifests()...)
	}
	h.add(s.checkpoints.AllFiles()...)
	return h
}

func checkChunkRecord(key string, b []byte) error {
	if len(b) == 0 || key != blobs.ChunkKey(chunk.HashOf(b[1:])) { // the first byte is the format
		return errors.New("the chunk does not match its hash")
	}
	return nil
}

// bodySizes has the sizes of the bodies that tasks refer to, by the keys of their records.
type bodySizes map[string]uint64

func (l bodySizes) add(t *record.Task) {
	if t.Separate != nil {
		l[t.Separate.Key()] = t.Separate.Size
	}
}

// check compares the record of a body with its task, and takes it off the list.
func (l bodySizes) check(key string, b []byte) error {
	size, known := l[key]
	delete(l, key)
	if !known || uint64(len(b)) != size+1 { // 1 for the format byte
		return errors.New("no task has this body")
	}
	return nil
}

// historyRecords has the keys of the records of earlier attempts to which tasks refer.
type historyRecords map[string]bool

func (l historyRecords) add(t *record.Task) {
	for _, key := range t.HistoryKeys() {
		l[key] = true
	}
}

// check takes a record off the list.
func (l historyRecords) check(key string, _ []byte) error {
	if !l[key] {
		return errors.New("no task has this history")
	}
	delete(l, key)
	return nil
}
