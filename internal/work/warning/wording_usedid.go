package warning

import (
	"fmt"
	"strings"
)

// Somebody who repeats a payment can get a conflict because a new build encodes the same arguments
// differently. Bare advice to use another ID would then charge the customer twice. So each such
// conflict begins with ExistingID, and has AnotherID as its advice.

// bareAdvice is the advice without its caveat. It ends some texts that the scheduler stores.
const bareAdvice = "use another ID"

// AnotherID is the advice for a request whose ID is in use.
const AnotherID = bareAdvice + " only for new work, because the same work would then run twice"

// ExistingID describes the task or job that has an ID, as in "task pay-7 exists and has succeeded".
func ExistingID(noun, id, state string) string {
	verb := "is"
	switch state {
	case "succeeded", "failed":
		verb = "has"
	case "cancelled":
		verb = "was"
	}
	return fmt.Sprintf("%s %s exists and %s %s", noun, id, verb, state)
}

// OtherChange follows ExistingID in the conflict of a set whose request has already set another
// value.
const OtherChange = ", but with another change for the same request"

// IsOtherChange reports whether an error is that conflict.
func IsOtherChange(err error) bool { return err != nil && strings.Contains(err.Error(), OtherChange) }

// IsUsedID reports whether a conflict is about an ID, and not about a deployment, for example.
func IsUsedID(err error) bool { return err != nil && strings.Contains(err.Error(), bareAdvice) }

// IsRunningLoop reports whether an error is the refusal to replace a namespace of a running loop.
func IsRunningLoop(err error) bool {
	return err != nil && strings.Contains(err.Error(), "which would no longer fit its rounds")
}
