package service

import (
	"maps"
	"sync"
	"time"

	"farm/internal/api"
	"farm/replica/internal/route"
	"farm/replica/internal/store"
	"farm/scheduler/record"
)

// A loop commits its rounds only from time to time, and such a commit is called a store. A command
// that would discard uncommitted rounds, such as a deployment, first waits for the stores.

// These times replace store.StoreTimeout for a deployment that would drop finished rounds. The
// deployment waits only briefly for a round, which may hang, but long for a store that has begun.
const (
	deployTimeout      = 25 * time.Second
	deployStoreTimeout = time.Hour
)

// storeWaits knows since when commands wait for stores. A client repeats a call that has no answer
// after a few seconds, and that must not begin the wait again.
type storeWaits struct {
	mu        sync.Mutex
	byCommand map[string]storeWait // by the encoding
}

type storeWait struct{ began, last time.Time }

// renew records that a command still waits, and returns for how long it has done so.
func (w *storeWaits) renew(command string, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byCommand == nil {
		w.byCommand = map[string]storeWait{}
	}
	maps.DeleteFunc(w.byCommand, func(_ string, x storeWait) bool { return now.Sub(x.last) > store.StoreTimeout })
	x, isKnown := w.byCommand[command]
	if !isKnown {
		x.began = now
	}
	w.byCommand[command] = storeWait{began: x.began, last: now}
	return now.Sub(x.began)
}

func (w *storeWaits) end(command string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byCommand, command)
}

// awaitStores asks the loops that a command affects to store, and waits for them. It reports
// whether the command can follow. Otherwise the call needs no further answer.
func (n *Service) awaitStores(c *route.Call, cmd record.Command) bool {
	c.ReleaseCredit() // take the call out of the budget of requests while it waits
	key := string(store.Encode(cmd))
	for {
		waited := n.storeWaits.renew(key, time.Now())
		need, err := n.store.RequestStores(n.life.Ctx, cmd)
		patience, dropsRounds := patienceFor(cmd, need)
		switch {
		case err != nil:
			n.router.Retry(c, err)
			return false
		case need.Awaited == "": // no loop has anything left to store
			n.storeWaits.end(key)
			return true
		case waited >= patience && dropsRounds:
			return true
		case waited >= patience:
			n.storeWaits.end(key)
			c.Fail(api.Code_CONFLICT, `loop %s must store its rounds first, but its present round has not ended within %v: `+
				`deploy again after "farm task cancel %[1]s"; with --force, the loop repeats the rounds since its last store`, need.Awaited, patience)
			return false
		case c.DropIfAbandoned():
			return false
		}
	}
}

// patienceFor returns the time for which a command waits for stores, and whether it then takes
// effect without them.
func patienceFor(cmd record.Command, need record.NeededStores) (_ time.Duration, dropsRounds bool) {
	deploy, isDeploy := cmd.(*record.Deploy)
	switch {
	case !isDeploy || deploy.Force || !need.HasRounds:
		return store.StoreTimeout, true
	case need.Storing:
		return deployStoreTimeout, false
	}
	return deployTimeout, false
}
