package kinds

import "fmt"

// OtherOwner handles a submission whose unique key is held by another task, the owner. The
// submission can take the owner's result if both call the same handler, or none. OtherOwner then
// returns "", and otherwise the reason for the refusal.
func OtherOwner(key, handler, owner, ownerHandler string) string {
	if handler == ownerHandler {
		return ""
	}
	work := "calls no handler"
	if ownerHandler != "" {
		work = "calls handler " + ownerHandler
	}
	return fmt.Sprintf("the unique key %q belongs to task %s, which %s; all handlers share the unique keys, so add the handler's name to the key", key, owner, work)
}
