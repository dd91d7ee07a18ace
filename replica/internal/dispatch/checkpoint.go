package dispatch

import (
	"time"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A running task can save its progress as a checkpoint, which a later attempt loads. The leader
// paces the checkpoints of all workers, so that they leave space in the log for results.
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

// checkpointPace limits requests to CheckpointRate. Each request costs the time that its bytes need
// at that rate, and these times are booked one after the other. A request is admitted unless the
// bookings reach more than checkpointLead into the future. Refused requests wait on their workers,
// so they use no memory here and do not hold up other messages.
type checkpointPace struct {
	admittedUntil time.Time // end of the time that the admitted requests have booked
	promisedUntil time.Time // likewise, including the requests that were told to wait
}

// admit returns 0 if a request with data of the given size can proceed. Otherwise it returns the
// time after which the request will probably be admitted.
func (p *checkpointPace) admit(size int, now time.Time) (wait time.Duration) {
	cost := time.Duration(size+checkpointOverhead) * time.Second / CheckpointRate
	if p.admittedUntil.Sub(now) <= checkpointLead {
		p.admittedUntil = later(p.admittedUntil, now).Add(cost)
		return 0
	}
	wait = min(later(p.promisedUntil, p.admittedUntil).Sub(now), maxCheckpointWait)
	p.promisedUntil = now.Add(wait + cost)
	// Let the request return a little before its turn, when it is safely within checkpointLead.
	return wait - checkpointLead/2
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// handleCheckpoints answers the checkpoint requests of the worker. It answers a request to save
// only after the log has applied it.
func (s *session) handleCheckpoints(requests []*api.CheckpointRequest) error {
	for _, req := range requests {
		reply, cmd := s.admitCheckpoint(req)
		if cmd == nil {
			s.answerCheckpoint(reply)
			continue
		}
		failpoint.Here("checkpoint.before-propose")
		number := req.Number
		err := s.sender.Propose(s.dispatcher.life.Ctx, record.WithToken(s.token, cmd), func(result record.Result, err error) {
			s.endIfFailed(err)
			if err == nil {
				failpoint.Here("checkpoint.before-answer")
				s.answerCheckpoint(leases.CheckpointReply(number, result))
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// admitCheckpoint returns either the reply to a request, or the command that saves its checkpoint.
// If the request exceeds CheckpointRate, the reply tells the worker to wait.
func (s *session) admitCheckpoint(req *api.CheckpointRequest) (reply *api.CheckpointReply, cmd *record.SaveCheckpoint) {
	d := s.dispatcher
	now := d.store.Clock.LogTime()
	d.store.FSM.View(func(state *scheduler.State) { reply, cmd = s.Checkpoint(state, req, now) })
	if cmd == nil && reply.Data == nil { // a refusal, or a load without a checkpoint: no data moves
		return reply, nil
	}
	savedBytes := len(req.Data) + len(req.Files.GetHashes())
	loadedBytes := len(reply.GetData()) + len(reply.GetFiles().GetHashes())
	d.mu.Lock()
	defer d.mu.Unlock()
	if wait := d.checkpointPace.admit(savedBytes+loadedBytes, time.Now()); wait > 0 {
		return &api.CheckpointReply{Number: req.Number, Wait: int64(wait)}, nil
	}
	return reply, cmd
}

func (s *session) answerCheckpoint(r *api.CheckpointReply) {
	s.Push(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: r}})
}
