package scheduler

import (
	"strings"

	"farm/internal/chunk"
	"farm/internal/wire"
	"farm/scheduler/internal/placement"
)

// The jobs of different tokens take turns, see owner.go in internal/placement. The record Y/<hash> remembers the last turn of a share.

const sharePrefix = "Y/"

// shareOf returns the share of a task of the job. It must stay the same while the task is live. j can be nil.
func (j *Job) shareOf(t *TaskRecord, level uint64) placement.Share {
	if j == nil || j.By == "" || level < fairTokens {
		return placement.Share{}
	}
	s := placement.Share{Owner: j.By, Queue: t.Options.queue()}
	if o := t.Options; o != nil {
		s.Needs = strings.Join(o.Needs, "\x00")
		s.Counted = o.Requires != nil && len(o.Requires.Counted) > 0
	}
	return s
}

// beginTurns gives the live tasks their shares when the farm has reached the level fairTokens.
func (s *State) beginTurns() {
	for _, t := range s.live.where(func(t *TaskRecord) bool { return t.Job != "" && t.placing.Joined() }) {
		s.placement.SetShare(&t.placing, s.jobs.open[t.Job].shareOf(t, s.Level), t.State == Running)
	}
}

// sideVersion is the record format of a share with a side, see deployment_turns.go.
const sideVersion = 2

func appendShare(b []byte, s placement.Share) []byte {
	b = wire.AppendBool(wire.AppendString(wire.AppendString(wire.AppendString(b, s.Owner), s.Queue), s.Needs), s.Counted)
	if s.Side != 0 {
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
	if s.Side != 0 {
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
