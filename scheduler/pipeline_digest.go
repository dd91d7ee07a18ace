package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// digest is a hash of the jobs that all inputs of a stage share: those of FromAll and AfterAll. It becomes a part of each
// fingerprint. The stage computes it once, when these jobs have succeeded and a task needs it. That can take several log entries.
type digest struct {
	state    digestState
	job      int    // index in Stage.Earlier of the job that comes next
	position uint64 // of the next input there
	sum      chunk.Hash
}

type digestState uint8

// The states of a digest. Records have these numbers.
const (
	digestUnwanted digestState = iota
	digestWanted
	digestComplete
)

// digestPortion is the number of bytes that one log entry hashes for a stage. Each product counts as taskMemory besides its result.
const digestPortion = 4 << 20

// wantsDigest reports whether later log entries must continue the digest of an open job.
func (j *Job) wantsDigest() bool { return j.Stage != nil && j.Stage.digest.state == digestWanted }

// continueDigest hashes a portion of the products.
func (p *Pipelines) continueDigest(j *Job) {
	p.jobs.touch(j)
	d := &j.Stage.digest
	d.state = digestWanted
	spent := 0
	for ; d.job < len(j.Stage.Earlier); d.job, d.position = d.job+1, 0 {
		e := j.Stage.Earlier[d.job]
		if e.Use == FromEach {
			continue
		}
		earlier := p.earlierJob(e)
		for x := range p.productsOf(earlier, Span{First: d.position, Count: earlier.Inputs - d.position}, Span{}) {
			if spent >= digestPortion && x.Position == x.batch.First {
				return
			}
			if e.Use == FromAll {
				d.sum = x.hashAfter(d.sum)
			} else { // farm does not know what the job has changed, so each new run counts
				d.sum = x.Task.hashRunAfter(d.sum)
			}
			d.position++
			spent += taskMemory + len(x.Task.Outcome)/int(x.batch.Count)
		}
		d.endJob(e, earlier)
	}
	d.state = digestComplete
}

// endJob ends the part of one earlier job. If its inputs do not tell all that it has done, the job itself counts as a change.
func (d *digest) endJob(e EarlierJob, earlier *Job) {
	b := append(d.sum[:len(d.sum):len(d.sum)], byte(e.Use))
	foldCounts := e.Use == AfterAll && earlier.Fold != ""
	hasOtherTasks := earlier.Spawned > 0 || !earlier.isMap()
	if d.position < earlier.Inputs || hasOtherTasks || foldCounts {
		b = wire.AppendInt(wire.AppendString(b, earlier.ID), earlier.Created)
	}
	d.sum = chunk.HashOf(b)
}
