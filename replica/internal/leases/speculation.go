package leases

import (
	"time"

	"farm/scheduler/record"
)

// A straggler is a task that runs much longer than expected. The scheduler can start a second,
// speculative attempt for it; the leader only proposes the command when that is due.

// speculateEvery is the time between two searches for stragglers, and for second attempts that must
// give way. Each search reads all running tasks.
const speculateEvery = 200 * time.Millisecond

// speculation holds the facts of one leadership about these searches.
type speculation struct {
	proposed   int // commands that are on their way
	nextSearch time.Time
}

// proposeSpeculation proposes a Speculate if that command would change the state. The scheduler
// needs the machine of each worker to place a second attempt. So proposeSpeculation first proposes
// the hosts that the state lacks, even if no search is due.
func (r *review) proposeSpeculation() {
	isSearchDue := !r.now.Before(r.speculation.nextSearch) && r.state.MaySpeculate()
	if r.speculation.proposed > 0 {
		return
	}
	if isSearchDue {
		r.speculation.nextSearch = r.now.Add(speculateEvery)
	}
	commands := r.hostCommands()
	if isSearchDue && len(commands) == 0 && r.state.SpeculationDue(r.logTime) {
		commands = append(commands, &record.Speculate{})
	}
	r.speculation.proposed = len(commands)
	r.commands = append(r.commands, commands...)
}

// hostCommands returns the commands that tell the state the hosts and drain timeouts of the
// connected workers.
func (r *review) hostCommands() (commands []record.Command) {
	for _, worker := range r.state.Workers() {
		session := r.sessionOf(worker)
		if session == nil {
			continue
		}
		if session.host != worker.Host || session.drainTimeout != worker.DrainTimeout {
			commands = append(commands, &record.WorkerHost{Worker: worker.ID, Incarnation: worker.Incarnation, Host: session.host, DrainTimeout: session.drainTimeout})
		}
	}
	return commands
}
