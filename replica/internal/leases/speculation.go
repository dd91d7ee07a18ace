package leases

import (
	"time"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A straggler is a task that runs much longer than expected. The scheduler can start a second,
// speculative attempt for it; the leader only proposes the command when that is due.

// speculateEvery is the time between two searches for stragglers, and for second attempts that must
// give way. Each search reads all running tasks.
const speculateEvery = 200 * time.Millisecond

// speculation holds the facts of one leadership about these searches.
type speculation struct {
	proposed int       // commands that are on their way
	next     time.Time // of the next search
}

// speculate proposes a Speculate if it would change the state. The state must first know the hosts
// of the workers.
func (v *review) speculate() {
	x := &v.speculation
	searches := !v.now.Before(x.next) && v.s.MaySpeculate()
	if x.proposed > 0 {
		return
	}
	if searches {
		x.next = v.now.Add(speculateEvery)
	}
	commands := v.missingHosts()
	if searches && len(commands) == 0 && v.s.SpeculationDue(v.logTime) {
		commands = append(commands, &record.Speculate{})
	}
	x.proposed = len(commands)
	v.out = append(v.out, commands...)
}

// missingHosts returns the commands that tell the state the hosts and drain timeouts of the
// connected workers.
func (v *review) missingHosts() (commands []record.Command) {
	for _, w := range v.s.Workers() {
		x := v.sessionOf(w)
		if x == nil {
			continue
		}
		var drainTimeout int64
		if v.s.Level >= since.RequestedStores {
			drainTimeout = x.drainTimeout
		}
		if x.host != w.Host || drainTimeout != w.DrainTimeout {
			commands = append(commands, &record.WorkerHost{Worker: w.ID, Incarnation: w.Incarnation, Host: x.host, DrainTimeout: drainTimeout})
		}
	}
	return commands
}
