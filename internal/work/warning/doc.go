// Package warning has the texts for what farm tells a user about one request: warnings, refusals
// and the failures of tasks, each with its cause and its remedy. The library, the command, the
// notebook and the nodes share these texts. Package problem does the same for the farm as a whole.
//
//	files         subject
//	tell, batch   the way of a warning from a request to the interface that shows it
//	finding, job  the check of a job's code; the state of a job
//	straggler     attempts that take far longer than is typical
//	loop          values and files of a loop that has not ended
//	rerun*        a script that starts again
//	slow*         tasks that load or encode a whole large variable
//	refusal       refusals that have an api.Reason
//	wording*      the only code that may read the text of farm's own errors
//
// The package links neither a compiler nor the scheduler. The three packages below it are pure,
// because the scheduler or compiled programs contain them: waiting has the causes for which work
// waits, caution has the facts that speak against a retry, and advice attaches a remedy to an
// error.
package warning
