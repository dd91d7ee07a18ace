package dispatch

import (
	"time"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The leader paces the checkpoints of all workers, so that they leave space in the log for results.
const (
	// CheckpointRate is the number of bytes of checkpoints that the leader saves or loads in a
	// second.
	CheckpointRate = 16 << 20
	// checkpointOverhead is the size in bytes with which each request counts in addition to its
	// data.
	checkpointOverhead = 4 << 10
	// checkpointLead is the time by which requests can be ahead of CheckpointRate.
	checkpointLead = 250 * time.Millisecond
	// maxCheckpointWait is the longest time after which a request that has to wait is repeated.
	maxCheckpointWait = 30 * time.Second
)

// checkpointPace limits requests to CheckpointRate. Requests beyond it wait on their workers, so
// they use no memory here and do not hold up other messages.
type checkpointPace struct {
	admitted time.Time // time at which the rate has covered the admitted requests
	promised time.Time // likewise, with the requests that have to wait
}

// admit returns 0 if a request with data of the given size can proceed. Otherwise it returns the
// time after which the request will probably be admitted.
func (p *checkpointPace) admit(size int, now time.Time) time.Duration {
	cost := time.Duration(size+checkpointOverhead) * time.Second / CheckpointRate
	if p.admitted.Sub(now) <= checkpointLead {
		p.admitted = later(p.admitted, now).Add(cost)
		return 0
	}
	wait := min(later(p.promised, p.admitted).Sub(now), maxCheckpointWait)
	p.promised = now.Add(wait + cost)
	// After this wait, the request is within checkpointLead of its turn, with half of that to
	// spare.
	return wait - checkpointLead/2
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// handleCheckpoints answers the checkpoint requests of the worker, or proposes them.
func (x *session) handleCheckpoints(requests []*api.CheckpointRequest) error {
	for _, q := range requests {
		reply, c := x.admitCheckpoint(q)
		if c == nil {
			x.answerCheckpoint(reply)
			continue
		}
		failpoint.Here("checkpoint.before-propose")
		number := q.Number
		err := x.sender.Propose(x.d.life.Ctx, record.WithToken(x.token, c), func(r record.Result, err error) {
			x.endIfFailed(err)
			if err == nil {
				failpoint.Here("checkpoint.before-answer")
				x.answerCheckpoint(leases.CheckpointReply(number, r))
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// admitCheckpoint returns the reply to a request, or the command to propose.
func (x *session) admitCheckpoint(q *api.CheckpointRequest) (reply *api.CheckpointReply, c *record.SaveCheckpoint) {
	d := x.d
	now := d.store.Clock.LogTime()
	d.store.FSM.View(func(s *scheduler.State) { reply, c = x.Checkpoint(s, q, now) })
	if c == nil && reply.Data == nil { // a refusal, or a load that has found no checkpoint
		return reply, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if wait := d.pace.admit(len(q.Data)+len(q.Files.GetHashes())+len(reply.GetData())+len(reply.GetFiles().GetHashes()), time.Now()); wait > 0 {
		return &api.CheckpointReply{Number: q.Number, Wait: int64(wait)}, nil
	}
	return reply, c
}

func (x *session) answerCheckpoint(r *api.CheckpointReply) {
	x.Push(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: r}})
}
