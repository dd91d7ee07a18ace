package scheduler

import (
	"errors"
	"fmt"
	"slices"

	"farm/internal/chunk"
	"farm/scheduler/internal/ledger"
)

// CheckRecords reads the data that Load leaves on disk: finished tasks and jobs, shelves, items, chunks, files and
// checkpoints. It returns the first problem, or the first error of stop, which it calls for each record. Like all
// reads, it panics if it cannot decode an item.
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
	each("p/", checkChunkRecord)
	each(chunkFilePrefix, s.blobs.chunks.checkFileRecord)
	each("i/", func(_ string, b []byte) error {
		it, _ := readItem(b)
		return s.blobs.chunks.checkComplete(it.Manifest)
	})
	each(shownPrefix, func(key string, b []byte) error { return s.blobs.chunks.checkComplete(shownItem(key, b).Manifest) })
	each(stagedPrefix, func(_ string, b []byte) error {
		_, c := decodeStaged(b)
		if r := s.blobs.chunks.deltaExists(&c); r.Code != OK {
			return errors.New(r.Detail)
		}
		return nil
	})
	each(effectsPrefix, decodes(decodeEffects))
	held, bodies, histories := s.liveHolds(), bodySizes{}, historyRecords{}
	for _, t := range s.live.where((*TaskRecord).hasFurtherRecords) {
		bodies.add(t)
		histories.add(t)
	}
	each("t/", func(_ string, b []byte) error {
		t, err := decodeTask(b)
		if err != nil {
			return err
		}
		held.addTask(t)
		bodies.add(t)
		histories.add(t)
		return s.blobs.chunks.checkComplete(t.LargeResult)
	})
	each(bodyPrefix, bodies.check)
	if err == nil && len(bodies) > 0 {
		return fmt.Errorf("%d tasks lack the record of their body", len(bodies))
	}
	each(earlierPrefix, histories.check)
	each(causesPrefix, histories.check)
	if err == nil && len(histories) > 0 {
		return fmt.Errorf("%d records of earlier attempts are missing", len(histories))
	}
	each(reusablePrefix, reusableTasks{s.rec}.check)
	each(checkpointPrefix, s.checkpoints.checkData)
	each("h/", func(_ string, b []byte) error {
		j, err := decodeJob(b)
		if err == nil {
			held.addJob(j)
		}
		return err
	})
	each(closedStepPrefix, decodes(s.steps.decode))
	each(journalFilesPrefix, func(_ string, b []byte) error {
		held.add(&readBundleRecord(b).Files)
		return nil
	})
	each(marksPrefix, decodes(decodeMarks))
	each(sequelPrefix, decodes(decodeSequel))
	s.retention.check(each)
	ledger.Check(each)
	var bytes uint64
	each(holdPrefix, func(key string, b []byte) error {
		h := held[key]
		delete(held, key)
		if n, err := readNumber(b); err != nil || n != h.references || h.manifest == nil {
			return fmt.Errorf("%d tasks, jobs and schedules hold these files, but the record has another number", h.references)
		}
		bytes += h.manifest.Size
		return s.blobs.chunks.checkComplete(h.manifest)
	})
	for _, x := range s.blobs.files.spares {
		each(spareKey(x.id), func(string, []byte) error { return s.blobs.chunks.checkComplete(&x.manifest) })
	}
	if err == nil && (len(held) > 0 || bytes != s.blobs.files.bytes) {
		return fmt.Errorf("record %q: it counts %d bytes of files instead of %d, and %d values lack their record", fileBytesKey, s.blobs.files.bytes, bytes, len(held))
	}
	if err != nil {
		return err
	}
	return s.blobs.files.checkDefaults()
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
		key := holdKey(valueID(m))
		h[key] = holdCount{m, h[key].references + 1}
	}
}

func (h holds) addTask(t *TaskRecord) {
	if t.holds() {
		h.add(t.Options.Attached.Manifests()...)
	}
	if m := t.OutputFiles(); m != nil {
		h.add(m)
	}
}

func (h holds) addJob(j *Job) {
	if !j.released {
		h.add(j.Attached.Manifests()...)
	}
}

// liveHolds returns the values of lasting work and of checkpoints.
func (s *State) liveHolds() holds {
	h := holds{}
	for w := range s.lasting(forHolds) {
		h.add(w.held.Manifests()...)
	}
	var saving []string
	for task := range s.checkpoints.byTask { // sorted below
		saving = append(saving, task)
	}
	slices.Sort(saving)
	for _, task := range saving {
		h.add(s.FilesOfCheckpoints(task)...)
	}
	return h
}

func checkChunkRecord(key string, b []byte) error {
	if len(b) == 0 || key != chunkKey(chunk.HashOf(b[1:])) { // the first byte is the format
		return errors.New("the chunk does not match its hash")
	}
	return nil
}
