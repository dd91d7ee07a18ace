package retention

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"farm/scheduler/record"
)

// Each finished task and job has one entry: in the list, in a retention class, or among the kept
// tasks (see doc.go). These functions verify the entries and their totals against the records.
// Check is for the state files and backups of real farms, and CheckInvariants for tests.

// Check checks that the retention classes agree with their totals, and with the finished tasks and
// jobs. It reports its errors through each.
func (r *Store) Check(each eachRecord) {
	// An entry of a class has two equal records: in the order of expiry, and in the order of ends.
	foundByClass := map[string]Amount{}
	each(expiryPrefix, func(key string, b []byte) error {
		entry, err := decodeClassEntry(key, b)
		switch {
		case err != nil:
			return err
		case key != entry.expiryKey() || !bytes.Equal(b, r.rec.Get(entry.endKey())):
			return errors.New("the entry does not match its key, or its record in the order of ends")
		case r.classes.byName[entry.class] == nil:
			return errors.New("the shelf of the entry has no record") // messages call a class a shelf
		}
		foundByClass[entry.class] = foundByClass[entry.class].plus(Amount{Count: 1, Bytes: entry.size})
		return r.checkEnd(&entry.listEntry)
	})
	each(endPrefix, func(key string, b []byte) error {
		entry, err := decodeClassEntry(key, b)
		if err != nil {
			return err
		}
		if key != entry.endKey() || !bytes.Equal(b, r.rec.Get(entry.expiryKey())) {
			return errors.New("the entry does not match its key, or its record in the order of expiry")
		}
		return nil
	})
	each(classPrefix, func(key string, _ []byte) error {
		name := key[len(classPrefix):]
		return checkAmount(r.classes.total(name), foundByClass[name])
	})
	r.checkCache(each)

	// A longer retention period of a job must not outlast that job.
	each(jobKeepPrefix, func(key string, b []byte) error {
		jobID := key[len(jobKeepPrefix):]
		if r.live.Jobs.FindOpen(jobID) == nil && r.rec.Get(jobPrefix+jobID) == nil {
			return errors.New("the job does not exist")
		}
		_, err := record.ReadNumber(b)
		return err
	})
	// The record at outcomesKey has the total of the list's results: the tasks that belong to jobs.
	each(outcomesKey, func(string, []byte) error {
		var results Amount
		reader := listReader{list: &r.list}
		for n := r.list.first; n < r.list.next; n++ {
			if entry := reader.entry(n); entry.isResult() {
				results.add(entry.size, 1)
			}
		}
		return checkAmount(r.list.results, results)
	})
}

// eachRecord calls check for the records with a prefix, until a check of this or an earlier call
// has failed.
type eachRecord func(prefix string, check func(key string, b []byte) error)

// checkEnd checks that the task or job of an entry exists, and has ended at its time. Their records
// must be readable.
func (r *Store) checkEnd(entry *listEntry) error {
	// In earlier releases, a later fold can overwrite the record of a fold task with the same ID.
	// Their backups must stay usable.
	if record.IsFoldID(entry.id) {
		return nil
	}
	if r.rec.Get(entry.key()) == nil {
		return fmt.Errorf("record %q is missing", entry.key())
	}
	var ended int64
	if entry.kind == listedJob {
		ended = r.job(entry.id).Finished
	} else {
		ended = r.task(entry.id).Finished
	}
	if ended != entry.at {
		return fmt.Errorf("record %q has ended at another time", entry.key())
	}
	return nil
}

func checkAmount(counted, found Amount) error {
	if counted != found {
		return fmt.Errorf("it counts %d entries of %d bytes instead of %d of %d", counted.Count, counted.Bytes, found.Count, found.Bytes)
	}
	return nil
}

// CheckInvariants is a stricter Check, for tests. It checks that each finished task and job has
// exactly one entry, and compares the sizes and totals with the records. now is the log time.
func (r *Store) CheckInvariants(now int64) error {
	listed, listErr := r.checkList()
	kept, keptErr := r.checkKept(now)
	inClasses, classErr := r.checkClasses()
	if err := cmp.Or(listErr, keptErr, classErr); err != nil {
		return err
	}
	if stored := r.countRecords(taskPrefix) + r.countRecords(jobPrefix); listed+kept+inClasses != stored {
		return fmt.Errorf("%d finished are stored, but %d are listed, %d kept and %d in classes", stored, listed, kept, inClasses)
	}
	return nil
}

// checkList checks the bytes and the pages of the list, and returns the number of its tasks and
// jobs.
func (r *Store) checkList() (count uint64, err error) {
	list := &r.list
	reader := listReader{list: list}
	var size uint64
	for n := list.first; n < list.next; n++ {
		if entry := reader.entry(n); entry.kind != listedGap {
			count++
			size += r.expectedSize(entry.key(), entry.size)
		}
	}
	if size != list.bytes {
		return 0, fmt.Errorf("the list has %d bytes, but counts %d", size, list.bytes)
	}
	minPages := list.next/PageEntries - list.first/PageEntries
	maxPages := minPages
	if list.next%PageEntries != 0 { // the incomplete last page may not be written yet
		maxPages++
	}
	if pages := r.countRecords(pagePrefix); pages < minPages || pages > maxPages {
		return 0, fmt.Errorf("%d pages are stored, for the entries %d to %d", pages, list.first, list.next)
	}
	return count, nil
}

// checkKept checks the kept tasks, and returns their number.
func (r *Store) checkKept(now int64) (count uint64, err error) {
	var found Amount
	r.rec.Scan(keptPrefix, "", func(key string, _ []byte) bool {
		id := key[len(keptPrefix):]
		kept, task := r.kept.byID[id], r.task(id)
		isFinished := kept != nil && task != nil && task.State.Final()
		if !isFinished || kept.until < task.Finished+task.Timing().Keep || kept.until <= now {
			err = fmt.Errorf("task %s is kept as %+v", id, kept)
			return false
		}
		found.add(r.expectedSize(taskPrefix+id, kept.size), 1)
		return true
	})
	inHeap := Amount{Count: uint64(len(r.kept.byExpiry)), Bytes: r.kept.bytes}
	return found.Count, cmp.Or(err, checkAmount(r.kept.total(), found), checkAmount(inHeap, found))
}

// checkClasses runs Check, and checks the sizes of the entries of classes and the totals of the
// kept failures. It returns the number of entries.
func (r *Store) checkClasses() (count uint64, err error) {
	each := func(prefix string, check func(string, []byte) error) {
		r.rec.Scan(prefix, "", func(key string, b []byte) bool {
			err = cmp.Or(err, check(key, b))
			return err == nil
		})
	}
	r.Check(each)
	var keptFailures Amount
	destinations := map[string]bool{} // kept failures have one class for each destination
	each(expiryPrefix, func(key string, b []byte) error {
		count++
		entry := mustClassEntry(key, b)
		size := r.expectedSize(entry.key(), entry.size)
		if isKeptFailureClass(entry.class) {
			size = keptFailureBytes(r.task(entry.id), size)
			keptFailures.add(size, 1)
			destinations[entry.class] = true
		}
		if entry.size != size {
			return fmt.Errorf("the entry %+v has a wrong size", entry)
		}
		return nil
	})
	if err == nil && len(destinations) != r.classes.destinations {
		err = fmt.Errorf("it counts %d destinations instead of %d", r.classes.destinations, len(destinations))
	}
	return count, cmp.Or(err, checkAmount(r.classes.keptFailures, keptFailures))
}

// expectedSize returns the size that the entry for a record must have: that of the task or job at
// its end. counted is the size that the entry has, which is the result if the true size is no
// longer known.
func (r *Store) expectedSize(key string, counted uint64) uint64 {
	b := r.rec.Get(key)
	if !strings.HasPrefix(key, taskPrefix) {
		return uint64(len(b))
	}
	task := record.MustDecodeTask(b)
	// A retry has replaced the task, or a user has dismissed it.
	if task.Handling != record.Unhandled {
		return counted // the record has changed since its end, and may have lost its files
	}
	size := uint64(len(b))
	if task.Options != nil && task.Options.ExpiredMessage { // this flag comes after the end of the task
		task.Options.ExpiredMessage = false
		size = uint64(len(task.Append(nil)))
	}
	if task.LargeResult != nil {
		size += task.LargeResult.Size
	}
	// A large body and the history of the attempts have records of their own.
	return size + task.Separate.Bytes() + task.History.Bytes()
}

func (r *Store) countRecords(prefix string) (count uint64) {
	r.rec.Scan(prefix, "", func(string, []byte) bool {
		count++
		return true
	})
	return count
}
