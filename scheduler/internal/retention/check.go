package retention

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"farm/scheduler/record"
)

// Check checks that the retention classes agree with their totals, and with the finished tasks and
// jobs.
func (r *Store) Check(each eachRecord) {
	found := map[string]Amount{}
	each(expiryPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		switch {
		case err != nil:
			return err
		case key != e.expiryKey() || !bytes.Equal(b, r.rec.Get(e.endKey())):
			return errors.New("the entry does not match its key, or its record in the order of ends")
		case r.classes.byName[e.class] == nil:
			return errors.New("the shelf of the entry has no record")
		}
		found[e.class] = found[e.class].plus(Amount{1, e.size})
		return r.checkEnd(&e.listEntry)
	})
	each(endPrefix, func(key string, b []byte) error {
		e, err := decodeClassEntry(key, b)
		if err != nil {
			return err
		}
		if key != e.endKey() || !bytes.Equal(b, r.rec.Get(e.expiryKey())) {
			return errors.New("the entry does not match its key, or its record in the order of expiry")
		}
		return nil
	})
	each(classPrefix, func(key string, _ []byte) error {
		name := key[len(classPrefix):]
		return checkAmount(r.classes.total(name), found[name])
	})
	each(jobKeepPrefix, func(key string, b []byte) error {
		job := key[len(jobKeepPrefix):]
		if r.live.Jobs.FindOpen(job) == nil && r.rec.Get("h/"+job) == nil {
			return errors.New("the job does not exist")
		}
		_, err := record.ReadNumber(b)
		return err
	})
	each(outcomesKey, func(string, []byte) error {
		var results Amount
		list := listReader{from: &r.list}
		for n := r.list.first; n < r.list.next; n++ {
			if l := list.at(n); l.isResult() {
				results.add(l.size, 1)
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
func (r *Store) checkEnd(l *listEntry) error {
	if record.IsFoldID(l.id) { // it may be overwritten, and the backups of earlier releases must stay usable
		return nil
	}
	if r.rec.Get(l.key()) == nil {
		return fmt.Errorf("record %q is missing", l.key())
	}
	var ended int64
	if l.kind == listedJob {
		ended = r.job(l.id).Finished
	} else {
		ended = r.task(l.id).Finished
	}
	if ended != l.at {
		return fmt.Errorf("record %q has ended at another time", l.key())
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
	if stored := r.countRecords("t/") + r.countRecords("h/"); listed+kept+inClasses != stored {
		return fmt.Errorf("%d finished are stored, but %d are listed, %d kept and %d in classes", stored, listed, kept, inClasses)
	}
	return nil
}

// checkList checks the bytes and the pages of the list, and returns the number of its tasks and
// jobs.
func (r *Store) checkList() (count uint64, err error) {
	f := &r.list
	list, size := listReader{from: f}, uint64(0)
	for n := f.first; n < f.next; n++ {
		if l := list.at(n); l.kind != listedNothing {
			count++
			size += r.retainedSize(l.key(), l.size)
		}
	}
	if size != f.bytes {
		return 0, fmt.Errorf("the list has %d bytes, but counts %d", size, f.bytes)
	}
	full := f.next/PageEntries - f.first/PageEntries // without the last page, which may not be written yet
	if pages := r.countRecords("F/"); pages < full || pages > full+min(f.next%PageEntries, 1) {
		return 0, fmt.Errorf("%d pages are stored, for the entries %d to %d", pages, f.first, f.next)
	}
	return count, nil
}

// checkKept checks the kept tasks, and returns their number.
func (r *Store) checkKept(now int64) (count uint64, err error) {
	var found Amount
	r.rec.Scan("k/", "", func(key string, _ []byte) bool {
		id := key[len("k/"):]
		k, t := r.kept.byID[id], r.task(id)
		isFinished := k != nil && t != nil && t.State.Final()
		if !isFinished || k.until < t.Finished+t.Timing().Keep || k.until <= now {
			err = fmt.Errorf("task %s is kept as %+v", id, k)
			return false
		}
		found.add(r.retainedSize("t/"+id, k.size), 1)
		return true
	})
	inHeap := Amount{uint64(len(r.kept.byExpiry)), r.kept.bytes}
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
	var lasting Amount
	destinations := map[string]bool{}
	each(expiryPrefix, func(key string, b []byte) error {
		count++
		e := mustClassEntry(key, b)
		size := r.retainedSize(e.key(), e.size)
		if isLastingClass(e.class) {
			size = lastingBytes(r.task(e.id), size)
			lasting.add(size, 1)
			destinations[e.class] = true
		}
		if e.size != size {
			return fmt.Errorf("the entry %+v has a wrong size", e)
		}
		return nil
	})
	if err == nil && len(destinations) != r.classes.destinations {
		err = fmt.Errorf("it counts %d destinations instead of %d", r.classes.destinations, len(destinations))
	}
	return count, cmp.Or(err, checkAmount(r.classes.lasting, lasting))
}

// retainedSize returns the size that the entry for a record must have. counted is the size that it
// has.
func (r *Store) retainedSize(key string, counted uint64) uint64 {
	b := r.rec.Get(key)
	if !strings.HasPrefix(key, "t/") {
		return uint64(len(b))
	}
	t := record.MustTask(b)
	// A retry has replaced the task, or a user has dismissed it.
	if t.Handling != record.Unhandled {
		return counted // the record has changed since its end, and may have lost its files
	}
	size := uint64(len(b))
	if t.Options != nil && t.Options.ExpiredMessage { // this flag comes after the end of the task
		t.Options.ExpiredMessage = false
		size = uint64(len(t.Append(nil)))
	}
	if t.LargeResult != nil {
		size += t.LargeResult.Size
	}
	// A large body and the history of the attempts have records of their own.
	return size + t.Separate.Bytes() + t.History.Bytes()
}

func (r *Store) countRecords(prefix string) (count uint64) {
	r.rec.Scan(prefix, "", func(string, []byte) bool {
		count++
		return true
	})
	return count
}
