package wording

import "fmt"

// Somebody who repeats a payment can get a conflict because a new build encodes the same arguments
// differently. Bare advice to use another ID would then charge the customer twice. So each such
// conflict begins with Existing, and has AnotherID as its advice.

// bareAdvice ends the conflicts of released nodes, and some texts that the scheduler stores.
const bareAdvice = "use another ID"

// AnotherID is the advice for a request whose ID is in use.
const AnotherID = bareAdvice + " only for new work, because the same work would then run twice"

// Existing describes the task or job that has an ID, as in "task pay-7 exists and has succeeded".
func Existing(noun, id, state string) string {
	verb := "is"
	switch state {
	case "succeeded", "failed":
		verb = "has"
	case "cancelled":
		verb = "was"
	}
	return fmt.Sprintf("%s %s exists and %s %s", noun, id, verb, state)
}
