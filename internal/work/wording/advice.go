package wording

import "strings"

// selectionAdvice replaces the advice to change a selection of tasks. The scheduler stores these
// refusals, so all nodes must keep their words.
var selectionAdvice = strings.NewReplacer(
	"cancel tasks other than timers, remove namespaces, or give the nodes more memory", freeMemory,
	"cancel tasks, remove namespaces, or give the nodes more memory", freeMemory,
	`, wait until others expire, or use "farm task remove --force"`, ", or wait until others expire",
	`remove the tasks of finished jobs with "farm task remove", or use a granted folder`,
	`use a granted folder, or see what jobs store with "farm job list"`,
)

// remedyLines puts each remedy for a loop whose setup has run again on a line of its own.
var remedyLines = strings.NewReplacer(
	"its result would be wrong: to keep", "its result would be wrong\nto keep",
	"its result would be wrong: the loop has run on", "its result would be wrong; the loop has run on",
	"; to begin again, give the loop", "\nto begin again, give the loop",
	`take back that setup; stop it with`, "take back that setup\nstop the loop with",
	`", and to begin again, give the loop`, "\"\nto begin again, give the loop",
	"; with an ID of its own, a setup runs only once", "\nto run a setup only once, give it an ID of its own",
)

const freeMemory = "or give the nodes more memory"

// WithSafeAdvice returns a refusal without the advice that can repeat or lose work. AnotherID takes
// the place of the bare advice at the end of a conflict. Several remedies get a line each, and named sets lose their hashes.
func WithSafeAdvice(message string) string {
	if conflict, isBare := strings.CutSuffix(message, bareAdvice); isBare {
		return conflict + AnotherID
	}
	return WithPlainSets(remedyLines.Replace(selectionAdvice.Replace(message)))
}
