package kinds

import "fmt"

// OtherOwner returns the reason why a submission cannot take the result of the task that holds its
// unique key, or "" if it can: both must have the same handler, or none.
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
