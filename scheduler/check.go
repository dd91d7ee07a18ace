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
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// This file looks for damage in the records. Some records exist only because other records refer to
// them. For these it collects the references in a set, and takes each record that it finds off that
// set. A record without a reference is a problem, and so is a reference that is left over.

// CheckRecords reads the data that Load leaves on disk: finished tasks and jobs, retention classes,
// items, chunks, files and checkpoints. It returns the first problem, or the first error of stop,
// which it calls for each record. Like all reads, it panics if it cannot decode an item.
func (s *State) CheckRecords(stop func() error) (err error) {
	// each checks the records with a prefix. It does nothing after the first error.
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
	// Check the chunks, and that the values of namespaces have all their chunks.
	each(chunkPrefix, checkChunkRecord)
	each(record.ChunkFilePrefix, s.blobs.Chunks.CheckFileRecord)
	each(itemPrefix, func(_ string, b []byte) error {
		item, _ := namespaces.ReadItem(b)
		return s.blobs.Chunks.CheckComplete(item.Manifest)
	})
	each(record.ReaderCopyPrefix, func(key string, b []byte) error {
		return s.blobs.Chunks.CheckComplete(namespaces.CopiedItem(key, b).Manifest)
	})
	// These records have the changes of loops that a store has yet to commit.
	each(loops.StagedPrefix, func(_ string, b []byte) error {
		_, delta := loops.DecodeStaged(b)
		if r := s.blobs.Chunks.DeltaExists(&delta); r.Code != record.OK {
			return errors.New(r.Detail)
		}
		return nil
	})
	each(loops.EffectsPrefix, decodes(loops.DecodeEffects))
	// Collect what live and finished tasks refer to, and compare that with the records.
	held := s.liveHolds()
	bodies, histories := bodySizes{}, historyRecords{}
	for _, task := range s.live.Where((*record.Task).HasFurtherRecords) {
		bodies.add(task)
		histories.add(task)
	}
	each(finishedTaskPrefix, func(_ string, b []byte) error {
		task, err := record.DecodeTask(b)
		if err != nil {
			return err
		}
		held.addTask(task)
		bodies.add(task)
		histories.add(task)
		return s.blobs.Chunks.CheckComplete(task.LargeResult)
	})
	each(retention.CachedPrefix, func(_ string, b []byte) error { return held.addCachedResult(b, s.blobs.Chunks.CheckComplete) })
	each(record.BodyPrefix, bodies.check)
	if err == nil && len(bodies) > 0 {
		return fmt.Errorf("%d tasks lack the record of their body", len(bodies))
	}
	each(record.EarlierPrefix, histories.check)
	each(record.CausesPrefix, histories.check)
	if err == nil && len(histories) > 0 {
		return fmt.Errorf("%d records of earlier attempts are missing", len(histories))
	}
	// Check the other kinds of records. Finished jobs and the histories of loops hold further
	// files.
	each(active.ReusablePrefix, active.NewReusableTasks(s.rec).Check)
	each(blobs.CheckpointPrefix, s.checkpoints.CheckData)
	each(finishedJobPrefix, func(_ string, b []byte) error {
		job, err := record.DecodeJob(b)
		if err == nil {
			held.addJob(job)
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
	// Compare the files that all work holds with their stored reference counts.
	var heldBytes uint64
	each(blobs.HoldPrefix, func(key string, b []byte) error {
		hold := held[key]
		delete(held, key)
		if references, err := record.ReadNumber(b); err != nil || references != hold.references || hold.manifest == nil {
			return fmt.Errorf("%d tasks, jobs and schedules hold these files, but the record has another number", hold.references)
		}
		heldBytes += hold.manifest.Size
		return s.blobs.Chunks.CheckComplete(hold.manifest)
	})
	spares, _ := s.blobs.Files.Spares() // files that nothing holds, but that stay for reuse
	for _, spare := range spares {
		each(blobs.SpareKey(blobs.ValueID(spare)), func(string, []byte) error { return s.blobs.Chunks.CheckComplete(spare) })
	}
	if err == nil && (len(held) > 0 || heldBytes != s.blobs.Files.Bytes()) {
		return fmt.Errorf("record %q: it counts %d bytes of files instead of %d, and %d values lack their record", blobs.FileBytesKey, s.blobs.Files.Bytes(), heldBytes, len(held))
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

// heldFiles has the programs and files that tasks, jobs and schedules hold, by the keys of their
// reference counts.
type heldFiles map[string]holdCount

type holdCount struct {
	manifest   *chunk.Manifest
	references uint64
}

func (h heldFiles) add(list ...*chunk.Manifest) {
	for _, m := range list {
		key := blobs.HoldKey(blobs.ValueID(m))
		h[key] = holdCount{manifest: m, references: h[key].references + 1}
	}
}

func (h heldFiles) addTask(task *record.Task) {
	if task.HoldsAttachments() {
		h.add(task.Options.Attached.Manifests()...)
	}
	h.add(task.ProductFiles()...)
}

func (h heldFiles) addJob(job *record.Job) {
	if !job.Released {
		h.add(job.Attached.Manifests()...)
	}
}

// liveHolds returns the values that checkpoints hold, and those of the work in memory: live tasks,
// open jobs, steps, schedules and deployments.
func (s *State) liveHolds() heldFiles {
	held := heldFiles{}
	for work := range s.lastingWorkFor(forHolds) {
		held.add(work.held.Manifests()...)
	}
	held.add(s.checkpoints.AllFiles()...)
	return held
}

func checkChunkRecord(key string, b []byte) error {
	if len(b) == 0 || key != blobs.ChunkKey(chunk.HashOf(b[1:])) { // the first byte is the format
		return errors.New("the chunk does not match its hash")
	}
	return nil
}

// bodySizes has the sizes of the bodies that tasks refer to, by the keys of their records.
type bodySizes map[string]uint64

func (l bodySizes) add(task *record.Task) {
	if task.Separate != nil {
		l[task.Separate.Key()] = task.Separate.Size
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

func (l historyRecords) add(task *record.Task) {
	for _, key := range task.HistoryKeys() {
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

// addCachedResult adds the files of a result in the cache, and checks the chunks of its value.
func (h heldFiles) addCachedResult(encoded []byte, checkComplete func(*chunk.Manifest) error) error {
	result, err := record.DecodeTask(encoded)
	if err != nil {
		return err
	}
	h.addTask(result)
	return checkComplete(result.LargeResult)
}
