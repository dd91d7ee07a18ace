package warning

import "strings"

// Some refusals of the scheduler advise cancelling or removing many tasks, which can lose work. The
// scheduler stores these texts, so all nodes must keep their words. selectionAdvice therefore
// replaces the advice on its way to the user.
var selectionAdvice = strings.NewReplacer(
	"cancel tasks other than timers, remove namespaces, or give the nodes more memory", moreMemoryAdvice,
	"cancel tasks, remove namespaces, or give the nodes more memory", moreMemoryAdvice,
	`, wait until others expire, or use "farm task remove --force"`, ", or wait until others expire",
	`remove the tasks of finished jobs with "farm task remove", or use a granted folder`,
	`use a granted folder, or see what jobs store with "farm job list"`,
)

const moreMemoryAdvice = "or give the nodes more memory"

// WithSafeAdvice returns a refusal without the advice that can repeat or lose work. If the refusal
// ends with "use another ID", AnotherID replaces these words.
func WithSafeAdvice(message string) string {
	if conflict, isBare := strings.CutSuffix(message, bareAdvice); isBare {
		return conflict + AnotherID
	}
	return selectionAdvice.Replace(message)
}
