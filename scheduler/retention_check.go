package scheduler

import (
	"bytes"
	"errors"
	"fmt"
)

// eachRecord calls check for the records with a prefix, until a check of this or an earlier call has failed.
type eachRecord func(prefix string, check func(key string, b []byte) error)

// check checks that the shelves agree with their totals, and with the finished tasks and jobs.
func (r *retentionStore) check(each eachRecord) {
	found := map[string]amount{}
	each(expiryPrefix, func(key string, b []byte) error {
		e, err := decodeShelved(key, b)
		switch {
		case err != nil:
			return err
		case key != e.expiryKey() || !bytes.Equal(b, r.rec.Get(e.endKey())):
			return errors.New("the entry does not match its key, or its record in the order of ends")
		case r.shelves.byName[e.shelf] == nil:
			return errors.New("the shelf of the entry has no record")
		}
		found[e.shelf] = found[e.shelf].plus(amount{1, e.size})
		return r.checkEnd(&e.listed)
	})
	each(endPrefix, func(key string, b []byte) error {
		e, err := decodeShelved(key, b)
		if err != nil {
			return err
		}
		if key != e.endKey() || !bytes.Equal(b, r.rec.Get(e.expiryKey())) {
			return errors.New("the entry does not match its key, or its record in the order of expiry")
		}
		return nil
	})
	each(shelfPrefix, func(key string, _ []byte) error {
		name := key[len(shelfPrefix):]
		return checkAmount(r.shelves.total(name), found[name])
	})
	each(jobKeepPrefix, func(key string, b []byte) error {
		job := key[len(jobKeepPrefix):]
		if r.live.jobs.open[job] == nil && r.rec.Get("h/"+job) == nil {
			return errors.New("the job does not exist")
		}
		_, err := readNumber(b)
		return err
	})
	each(outcomesKey, func(string, []byte) error {
		var results amount
		list := lookup{from: &r.finished}
		for n := r.finished.first; n < r.finished.next; n++ {
			if l := list.at(n); l.isResult() {
				results.add(l.size, 1)
			}
		}
		return checkAmount(r.finished.results, results)
	})
}

func checkAmount(counted, found amount) error {
	if counted != found {
		return fmt.Errorf("it counts %d entries of %d bytes instead of %d of %d", counted.count, counted.bytes, found.count, found.bytes)
	}
	return nil
}

// checkEnd checks that the task or job of an entry exists, and has ended at its time. Their records must be readable.
func (r *retentionStore) checkEnd(l *listed) error {
	if isFoldID(l.id) { // see isOverwritten; the backups of earlier releases must stay usable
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
