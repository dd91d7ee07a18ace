package retention

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// When a task of a job with reuse expires, a copy of its result stays under its fingerprint. The copy
// is no task: it owns no ID, and no list shows it. A stage whose later stages have all succeeded is
// spent: its tasks stay as usual, but have no claim to their files any more.
//
// If new files need the space, the cached results go first, in the order of their last use, and then
// the tasks of the spent stages, the oldest stage first. Memory has nothing of the cache:
//
//	CR/<key>                 the result for a fingerprint, as a task whose end is its last use
//	CU/<f|v><last use><key>  the order of the results with files or chunks (f), and of the others (v)
//	CS/<end><job>            a spent stage, with the position of its next task
//	CT                       the number and the size of the results
const (
	CachedPrefix   = "CR/"
	usePrefix      = "CU/"
	largeUsePrefix = usePrefix + "f"
	smallUsePrefix = usePrefix + "v"
	spentPrefix    = "CS/"
	cacheTotalKey  = "CT"
)

// maxEvictions is the number of results and tasks that one call removes to make room.
const maxEvictions = 1000

func cachedKey(key chunk.Hash) string { return CachedPrefix + string(key[:]) }

func useKey(result *record.Task) string {
	prefix, key := smallUsePrefix, result.Options.Fingerprint.Key()
	if result.LargeResult != nil || result.ProductFiles() != nil {
		prefix = largeUsePrefix
	}
	return string(append(binary.BigEndian.AppendUint64([]byte(prefix), uint64(result.Finished)), key[:]...))
}

func spentKey(job *record.Job) string {
	return string(binary.BigEndian.AppendUint64([]byte(spentPrefix), uint64(job.Finished))) + job.ID
}

// cached returns the result with a key, or nil.
func (r *Store) cached(key chunk.Hash) *record.Task {
	if b := r.rec.Get(cachedKey(key)); b != nil {
		return record.MustDecodeTask(b)
	}
	return nil
}

// CachedFor returns the cached result that a task with a fingerprint can get, or nil. The caller has
// found no finished task with the same key.
func (r *Store) CachedFor(wanted *record.WorkFingerprint, level uint64) *record.Task {
	result := r.cached(wanted.Key())
	if result == nil || !result.Satisfies(wanted, level) || result.Submitted < wanted.Terms.CachedSince {
		return nil
	}
	if wanted.Terms.Repeat > 0 { // the first of the equal inputs must not have run again since
		if first := r.cached(wanted.Sum); first == nil || first.Job != result.Job {
			return nil
		}
	}
	return result
}

// cacheResult puts the result of a task that is about to expire into the cache, if it belongs there.
func (r *Store) cacheResult(id string, at record.Moment) {
	if at.Level < since.CachedResults {
		return
	}
	task := r.task(id)
	if !task.Reusable() || !task.Options.Fingerprint.Reuse || task.Timing().Keep != 0 || !active.NewReusableTasks(r.rec).Offers(task) {
		return
	}
	result := task.CachedResult()
	r.blobs.Chunks.Pin(result.LargeResult)
	for _, bundle := range result.ProductFiles() {
		r.blobs.Files.HoldCreated(bundle, true /* byDefault */)
	}
	r.uncache(r.cached(result.Options.Fingerprint.Key()))
	r.putCached(result)
	for _, bundle := range result.ProductFiles() {
		const taskAndResult = 2
		r.blobs.Files.MarkDefaultAt(bundle, taskAndResult)
	}
	for n := 0; n < maxDisplacedAtOnce && r.cacheTotal().exceeds(r.Limits.Class); n++ {
		r.uncache(older(r.leastUsed(smallUsePrefix), r.leastUsed(largeUsePrefix)))
	}
}

// older returns the result with the earlier last use. Both can be nil.
func older(a, b *record.Task) *record.Task {
	if a == nil || (b != nil && b.Finished < a.Finished) {
		return b
	}
	return a
}

// ApplyFingerprint is active.Jobs.ApplyFingerprint, which ends the reuse of a cached result too.
func (r *Store) ApplyFingerprint(task *record.Task, level uint64) {
	r.live.Jobs.ApplyFingerprint(task, level)
	if fingerprint := task.Options.FingerprintOrNil(); fingerprint != nil && level >= since.CachedResults {
		r.uncache(r.cached(fingerprint.Key()))
	}
}

// updateCache handles a task that has just ended. If it has reused a result, that counts as a use of
// the cached one. If it has run, the cached one is out of date.
func (r *Store) updateCache(task *record.Task, at record.Moment) {
	fingerprint := task.Options.FingerprintOrNil()
	if fingerprint == nil || at.Level < since.CachedResults {
		return
	}
	switch result := r.cached(fingerprint.Key()); {
	case result == nil:
	case task.ReusedFrom() == "":
		r.uncache(result)
	default:
		r.deleteCached(result)
		result.Finished = at.Now
		r.putCached(result)
	}
}

func (r *Store) putCached(result *record.Task) {
	key, encoded := result.Options.Fingerprint.Key(), result.Append(nil)
	r.rec.Put(cachedKey(key), encoded)
	r.rec.Put(useKey(result), append([]byte{record.RecordVersion}, key[:]...))
	r.countCached(result, 1)
}

// deleteCached removes the records of a result, but not its references.
func (r *Store) deleteCached(result *record.Task) {
	r.rec.Delete(cachedKey(result.Options.Fingerprint.Key()))
	r.rec.Delete(useKey(result))
	r.countCached(result, -1)
}

// uncache removes a result with all that it holds. It can be nil.
func (r *Store) uncache(result *record.Task) {
	if result != nil {
		r.deleteCached(result)
		r.blobs.Chunks.Unpin(result.LargeResult)
		r.blobs.ReleaseProduct(result)
	}
}

func (r *Store) cacheTotal() Amount {
	b := r.rec.Get(cacheTotalKey)
	if b == nil {
		return Amount{}
	}
	reader := wire.NewReader(b[1:]) // behind the format
	return Amount{Count: reader.Uint(), Bytes: reader.Uint()}
}

// countCached adds a result to the totals if delta is 1, and subtracts it if delta is -1.
func (r *Store) countCached(result *record.Task, delta int) {
	total := r.cacheTotal()
	total.add(result.RetainedBytes(len(result.Outcome)), delta)
	if total.Count == 0 {
		r.rec.Delete(cacheTotalKey)
		return
	}
	r.rec.Put(cacheTotalKey, wire.AppendUint(wire.AppendUint([]byte{record.RecordVersion}, total.Count), total.Bytes))
}

// first returns the first record with a prefix. Its key is empty if there is none.
func (r *Store) first(prefix string) (key string, value []byte) {
	r.rec.Scan(prefix, "", func(k string, b []byte) bool {
		key, value = k, b
		return false
	})
	return key, value
}

// leastUsed returns the first result in one of the two orders, or nil.
func (r *Store) leastUsed(prefix string) *record.Task {
	if key, value := r.first(prefix); key != "" {
		return r.cached(chunk.Hash(value[1:]))
	}
	return nil
}

// ListSpentStages records the earlier jobs that the success of a job has made spent.
func (r *Store) ListSpentStages(ended *record.Job, at record.Moment) {
	if at.Level < since.CachedResults || !ended.HasSucceeded() {
		return
	}
	for _, job := range r.live.Pipelines.Followed(ended) {
		if job.HasSucceeded() && !r.live.Pipelines.IsHeld(job.ID) {
			r.putSpent(spentKey(job), 0 /* position */)
		}
	}
}

func (r *Store) putSpent(key string, position uint64) {
	r.rec.Put(key, wire.AppendUint([]byte{record.RecordVersion}, position))
}

// HasCachedFiles reports whether the cache may be able to free files.
func (r *Store) HasCachedFiles() bool {
	resultKey, _ := r.first(largeUsePrefix)
	stageKey, _ := r.first(spentPrefix)
	return resultKey != "" || stageKey != ""
}

// MakeRoomFor shrinks the cache until the files of a report fit. isDone is false if a further call must
// continue.
func (r *Store) MakeRoomFor(report *record.Complete, at record.Moment) (isDone bool) {
	if at.Level < since.CachedResults || report.Files == nil {
		return true
	}
	fits := func() bool { return r.blobs.Files.Bytes()+report.Files.Size <= record.MaxFileBytes }
	if report.HasDefaultFiles(at.Level) {
		if report.Files.Size > report.DefaultSpace { // an empty cache would not help
			return true
		}
		fits = func() bool { return r.blobs.Files.FitsByDefault(report.Files, report.DefaultSpace) }
	}
	return r.evictUntil(fits, false /* withSmall */, at)
}

// hasCache reports whether freeDisk may be able to free anything.
func (r *Store) hasCache() bool { return r.cacheTotal().Count > 0 || r.HasCachedFiles() }

// freeDisk shrinks the cache by about the given number of bytes, and returns how many are still lacking.
func (r *Store) freeDisk(bytes uint64, at record.Moment) (lacking uint64) {
	if at.Level < since.CachedResults {
		return bytes
	}
	used := func() uint64 { return r.blobs.Files.Bytes() + r.cacheTotal().Bytes }
	before := used()
	if isDone := r.evictUntil(func() bool { return before-used() >= bytes }, true /* withSmall */, at); !isDone {
		return 0 // the cache has more for the next call
	}
	return bytes - min(before-used(), bytes)
}

// evictUntil removes files from the cache until there is enough room, or the cache has no more. With
// withSmall, the results without files follow. isDone is false if it has stopped at maxEvictions.
func (r *Store) evictUntil(isEnough func() bool, withSmall bool, at record.Moment) (isDone bool) {
	for range maxEvictions {
		if isEnough() {
			return true
		}
		result := r.leastUsed(largeUsePrefix)
		if result == nil && r.evictSpentTask(at) {
			continue
		}
		if result == nil && withSmall {
			result = r.leastUsed(smallUsePrefix)
		}
		if result == nil {
			return true
		}
		r.uncache(result)
	}
	return false
}

// evictSpentTask examines the next input of the oldest spent stage, and removes its task if that keeps
// files only by default. It reports false if no stage is spent.
func (r *Store) evictSpentTask(at record.Moment) bool {
	key, value := r.first(spentPrefix)
	if key == "" {
		return false
	}
	position, err := record.ReadNumber(value)
	if err != nil {
		panic("scheduler: spent stage: " + err.Error())
	}
	job := r.job(key[len(spentPrefix)+timeBytes:])
	if job == nil || position >= job.Inputs || r.live.Pipelines.IsHeld(job.ID) { // the success of its new stage lists it again
		r.rec.Delete(key)
		return true
	}
	for product := range r.live.Pipelines.OwnProducts(job, record.Span{First: position, Count: 1}) {
		task := product.Task
		if slices.ContainsFunc(task.ProductFiles(), r.blobs.Files.IsDefault) && task.Timing().Keep == 0 && !r.Needed(task.ID, at) {
			r.ForgetFinished(task, at)
		}
	}
	r.putSpent(key, position+1)
	return true
}

// checkCache checks the records of the cache against each other.
func (r *Store) checkCache(each eachRecord) {
	var found Amount
	each(CachedPrefix, func(key string, b []byte) error {
		result, err := record.DecodeTask(b)
		if err != nil || !result.Reusable() || key != cachedKey(result.Options.Fingerprint.Key()) || r.rec.Get(useKey(result)) == nil {
			return errors.Join(errors.New("the cached result does not match its key, or lacks its time of use"), err)
		}
		found.add(result.RetainedBytes(len(result.Outcome)), 1)
		return nil
	})
	each(usePrefix, func(key string, b []byte) error {
		if len(b) != 1+chunk.HashBytes || r.cached(chunk.Hash(b[1:])) == nil || useKey(r.cached(chunk.Hash(b[1:]))) != key {
			return errors.New("the cache has no such result")
		}
		return nil
	})
	each(cacheTotalKey, func(string, []byte) error { return checkAmount(r.cacheTotal(), found) })
	each(spentPrefix, func(key string, b []byte) error {
		id := key[min(len(spentPrefix)+timeBytes, len(key)):]
		if job := r.job(id); job == nil || spentKey(job) != key {
			return fmt.Errorf("there is no finished job %s", id)
		}
		_, err := record.ReadNumber(b)
		return err
	})
}
