package scheduler

import (
	"cmp"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/placement"
)

// Tokens and loops take turns. owner.go in internal/placement has the rule, and this file gives each
// task its owner and its role:
//
//	task                            owner            role
//	of a job                        the job's token  OfJob
//	of a loop that has begun        the loop         OfLoop
//	all others, and deployed calls  its own token    Single
//
// The parts of a loop's first round are single tasks, so a new loop waits for the earlier work of
// its token. In a farm without tokens, jobs and single tasks have one owner and one order.
// Below the level commonTurns, only the jobs of tokens have an owner.
//
// No task record has a share, so a replica that loads its state derives the shares again. updateSide
// must therefore follow each change of a live task that turnsIn can notice. The record Y/<hash>
// remembers the last turn of a share.

const sharePrefix = "Y/"

// Owners that are no tokens. No token has a space in its ID.
const (
	loopOwner = "loop " // followed by its ID
	noToken   = "no token"
)

// hasToken reports whether a job takes turns for a token. j can be nil.
func (j *Job) hasToken() bool { return j != nil && j.By != "" }

// turnsOf returns the turns that a task takes for the token of its job. j can be nil.
func (j *Job) turnsOf(t *TaskRecord, level uint64) placement.Turns {
	if !j.hasToken() || level < fairTokens {
		return placement.Turns{}
	}
	s := placement.Share{Owner: j.By, Queue: t.Options.queue()}
	if o := t.Options; o != nil {
		s.Needs = strings.Join(o.Needs, "\x00")
		s.Counted = o.Requires != nil && len(o.Requires.Counted) > 0
	}
	return placement.Turns{OfOwner: s}
}

// turnsIn returns the turns of a live task in a side, which can be 0. j and x are its job and its
// step, and can be nil.
func (t *TaskRecord) turnsIn(side placement.Side, j *Job, x *stepRecord, level uint64) placement.Turns {
	switch {
	case level < commonTurns:
		return placement.Turns{OfSide: t.shareIn(side)}
	case j.hasToken() && side == 0:
		return j.turnsOf(t, level)
	case x.hasBegunWith(t):
		return placement.Turns{OfOwner: t.shareOf(loopOwner + x.id), Role: placement.OfLoop}
	}
	return placement.Turns{OfOwner: t.shareOf(cmp.Or(t.By, noToken)), Role: placement.Single, OfSide: t.shareIn(side)}
}

// hasBegunWith reports whether a live task of the step follows the first parts of a loop. The answer
// never changes, because the first round ends after its parts. x can be nil.
func (x *stepRecord) hasBegunWith(t *TaskRecord) bool {
	isLoop := x != nil && x.isLoop()
	return isLoop && (x.done > 0 || !t.isPart())
}

// shareOf returns the share of a single task or a loop's task among the tasks of its owner.
func (t *TaskRecord) shareOf(owner string) placement.Share {
	s := placement.Share{Owner: owner, Queue: t.Options.queue(), Needs: strings.Join(t.Needs(), "\x00")}
	if r := t.Requirements(); r != nil {
		s.Counted = len(r.Counted) > 0
	} else {
		s.Pool = t.deployedPool().Name
	}
	return s
}

// beginTurns gives the live tasks of jobs their shares when the farm has reached the level fairTokens.
func (s *State) beginTurns() {
	for _, t := range s.live.where(func(t *TaskRecord) bool { return t.Job != "" && t.placing.Joined() }) {
		s.placement.SetTurns(&t.placing, s.jobs.open[t.Job].turnsOf(t, s.Level), t.State == Running)
	}
}

// sideVersion is the record format of a share with a side or a pool, see deployment_turns.go.
const sideVersion = 2

func needsSideVersion(s placement.Share) bool { return s.Side != 0 || s.Pool != "" }

func appendShare(b []byte, s placement.Share) []byte {
	b = wire.AppendBool(wire.AppendString(wire.AppendString(wire.AppendString(b, s.Owner), s.Queue), s.Needs), s.Counted)
	if needsSideVersion(s) {
		b = wire.AppendString(append(b, byte(s.Side)), s.Pool)
	}
	return b
}

func shareKey(s placement.Share) string {
	hash := chunk.HashOf(appendShare(nil, s))
	return sharePrefix + string(hash[:])
}

func (r queueRecords) PutShare(s placement.ShareRecord) {
	version := byte(recordVersion)
	if needsSideVersion(s.Share) {
		version = sideVersion
	}
	r.rec.Put(shareKey(s.Share), wire.AppendUint(appendShare([]byte{version}, s.Share), s.Served))
}

func (r queueRecords) DeleteShare(s placement.Share) { r.rec.Delete(shareKey(s)) }

func (l queueList) loadShare(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != sideVersion {
		return &VersionError{"record of a turn", v, sideVersion}
	}
	s := placement.Share{Owner: r.String(), Queue: r.String(), Needs: r.String(), Counted: r.Bool()}
	if v == sideVersion {
		s.Side, s.Pool = placement.Side(r.Byte()), r.String()
	}
	l.placement.LoadShare(placement.ShareRecord{Share: s, Served: r.Uint()})
	return r.Done()
}
