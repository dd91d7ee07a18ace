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
	byCommand map[string]storeWait // by the encoded command
}

type storeWait struct{ began, renewed time.Time }

// renew records that a command still waits, and returns for how long it has done so.
func (w *storeWaits) renew(command string, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byCommand == nil {
		w.byCommand = map[string]storeWait{}
	}
	// Forget the commands whose clients have stopped repeating them.
	maps.DeleteFunc(w.byCommand, func(_ string, wait storeWait) bool { return now.Sub(wait.renewed) > store.StoreTimeout })
	wait, isKnown := w.byCommand[command]
	if !isKnown {
		wait.began = now
	}
	w.byCommand[command] = storeWait{began: wait.began, renewed: now}
	return now.Sub(wait.began)
}

func (w *storeWaits) forget(command string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byCommand, command)
}

// awaitStores asks the loops that a command affects to store, and waits for them. It reports
// whether the command can follow. If not, awaitStores has already failed, retried or dropped the
// call.
func (s *Service) awaitStores(call *route.Call, cmd record.Command) bool {
	call.ReleaseCredit() // take the call out of the budget of requests while it waits
	key := string(store.Encode(cmd))
	for {
		waited := s.storeWaits.renew(key, time.Now())
		need, err := s.store.RequestStores(s.life.Ctx, cmd) // it waits a moment, so this loop does not spin
		patience, dropsRounds := patienceFor(cmd, need)
		switch {
		case err != nil:
			s.router.Retry(call, err)
			return false
		case need.Awaited == "": // no loop has anything left to store
			s.storeWaits.forget(key)
			return true
		case waited >= patience && dropsRounds:
			return true
		case waited >= patience:
			s.storeWaits.forget(key)
			call.Fail(api.Code_CONFLICT, `loop %s must store its rounds first, but its present round has not ended within %v: `+
				`deploy again after "farm task cancel %[1]s"; with --force, the loop repeats the rounds since its last store`, need.Awaited, patience)
			return false
		case call.DropIfAbandoned():
			return false
		}
	}
}

// patienceFor returns the time for which a command waits for stores, and whether it then takes
// effect without them.
func patienceFor(cmd record.Command, need record.NeededStores) (patience time.Duration, dropsRounds bool) {
	deploy, isDeploy := cmd.(*record.Deploy)
	switch {
	case !isDeploy || deploy.Force || !need.HasRounds:
		return store.StoreTimeout, true
	case need.Storing:
		return deployStoreTimeout, false
	}
	return deployTimeout, false
}
