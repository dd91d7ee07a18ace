package warning

import "fmt"

// This file has the sentences about the state of a job and of its fold, which combines its results.

// InputName names an input of a job, as in "input 2 (the 3rd)". Positions count from 0, while
// people and the placeholder {#} count from 1.
func InputName(position uint64) string {
	n, suffix := position+1, "th"
	isTeen := n%100/10 == 1 // 11, 12 and 13 have "th"
	if last := n % 10; last >= 1 && last <= 3 && !isTeen {
		suffix = [...]string{"st", "nd", "rd"}[last-1]
	}
	return fmt.Sprintf("input %d (the %d%s)", position, n, suffix)
}

// OpenJob returns the sentence about a job that waits for the end of its input.
func OpenJob(id string) string {
	return fmt.Sprintf(`job %s has not received the end of its input; if its command has ended, repeat it with "--id %[1]s" to continue the job`, id)
}

// CancelledJob returns the sentence about a cancelled job that lacks the end of its input. If
// certain is false, the farm does not know whether the end has arrived.
func CancelledJob(id string, certain bool) string {
	what := "was cancelled before it received the end of its input"
	if !certain {
		what = "may lack the end of its input, because it was cancelled below feature level 3, which does not record that"
	}
	return fmt.Sprintf(`job %s %s; repeat its command with "--id %[1]s" to continue the job`, id, what)
}

// WithRerunWarning adds the consequences to the advice to run a job under a new ID. It is for
// errors and warnings. The fields of a job's status have the advice alone, because scripts can
// compare them.
func WithRerunWarning(advice string) string {
	return advice + "; a new job runs all inputs again, and repeats what they have done outside farm"
}

// StoppedJob returns the sentence about a job that has exceeded --max-failures with the given
// number of failed inputs. The last of these inputs has the given position.
func StoppedJob(id string, position uint64, failed int) string {
	return fmt.Sprintf("job %s stopped at %s, because more inputs failed than --max-failures %d allows", id, InputName(position), failed-1)
}

// FoldNotBegun returns the sentence about a job whose fold could not get fresh variables in the
// given task.
func FoldNotBegun(id, task string) string {
	return fmt.Sprintf("job %s stopped, because the code of its fold failed in task %s", id, task)
}

// DisturbedFold returns the sentence about a job whose fold shares its variables with another job.
// If other is empty, the namespace was removed instead.
func DisturbedFold(id, other, namespace string) string {
	if other == "" {
		return fmt.Sprintf("the fold of job %s is not exact, because its namespace %s was removed meanwhile: run the map with a new ID", id, namespace)
	}
	return fmt.Sprintf("the fold of job %s is not exact, because job %s has used its variables in namespace %s meanwhile: "+
		"run the map with a new ID, and give each fold a namespace of its own", id, other, namespace)
}

// FoldOutOfOrder returns the sentence about a job whose fold has taken retried results after later
// ones.
func FoldOutOfOrder(id string) string {
	return fmt.Sprintf("the fold of job %s had skipped failed inputs, and took their results after later ones: if the order matters, run the map with a new ID", id)
}
