package httpapi

import (
	"regexp"
	"strings"
	"sync"

	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// Nodes and package tasks word their remedies for the command line. An answer names the fields of a
// request instead. Only whole phrases change, so the command lines of users stay as they are.

// phraseReplacer has each phrase with its replacement.
var phraseReplacer = sync.OnceValue(func() *strings.Replacer {
	return strings.NewReplacer(
		"--max-failures (StopAfter), or -1", "stop_after, or -1",
		"--fail-after-losses (FailAfterLosses)", "fail_after_losses",
		"--keep (Keep)", "keep",
		"and a longer --keep", "and a longer keep",
		"with --use read:NAME or Grants", `with "uses": ["read:NAME"]`,
		"start it with --out-dir or KeepFiles", "start it with keep_files",
		", or let a command read it where it is, with --here", "",
		"with --pages (ScanOptions.Pages)", "with pages=true",
		"failed than --max-failures ", "failed than max_failures ",
	)
})

// repeatedCommand matches the advice for a job that lacks the end of its input.
var repeatedCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:if its command has ended, repeat it|repeat its command) with "--id [^"]+"`)
})

// rewordForHTTP returns a message of farm with the names that requests have.
func rewordForHTTP(message string) string {
	return phraseReplacer().Replace(repeatedCommand().ReplaceAllLiteralString(message, "repeat its request with the field id"))
}

// jobAnswer returns a job for an answer.
func jobAnswer(job *tasks.Job) view.JobJSON {
	answer := view.Job(job)
	answer.Incomplete, answer.Stopped = rewordForHTTP(answer.Incomplete), rewordForHTTP(answer.Stopped)
	if answer.Waiting != nil {
		answer.Waiting.Remedy = rewordForHTTP(answer.Waiting.Remedy)
	}
	return answer
}
