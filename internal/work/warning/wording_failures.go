package warning

import "strings"

// This file reads the messages of failures that workers have stored. wording.go has the rules.

// standardErrorMark is between the cause of a failure and the lines of standard error.
const standardErrorMark = " standard error:\n"

// HasStandardError reports whether a failure, or its beginning, quotes standard error.
func HasStandardError(failure string) bool { return strings.Contains(failure, standardErrorMark) }

// SplitStandardError divides the failure of a program or command into its cause and the last line
// of its standard error, which is "" if the failure has none.
func SplitStandardError(failure string) (cause, lastLine string) {
	cause, lines, ok := strings.Cut(failure, standardErrorMark)
	if !ok {
		return failure, ""
	}
	// The message can end its cause with "; the end of standard error:".
	cause = strings.TrimSuffix(strings.TrimSuffix(cause, " the end of"), ";")
	return cause, strings.TrimSpace(lines[strings.LastIndexByte(lines, '\n')+1:])
}

// SplitPanic divides the message of a call that has panicked into the value of the panic and its
// stack, innermost frame first. It reports false for other messages, and for a panic without a
// stack.
func SplitPanic(message string) (value string, stack []string, ok bool) {
	const stackMark = " (at "
	rest, panicked := strings.CutPrefix(message, "panic: ")
	i := strings.LastIndex(rest, stackMark)
	if !panicked || i < 0 {
		return "", nil, false
	}
	return rest[:i], strings.Split(strings.TrimSuffix(rest[i+len(stackMark):], ")"), ", "), true
}

// FailureText returns "kind: message". It does not repeat the kind if the message begins with it.
func FailureText(kind, message string) string {
	if message == kind {
		return kind
	}
	return strings.TrimSuffix(kind+": "+strings.TrimPrefix(message, kind+": "), ": ")
}

// SinglePanic returns the text of a failure with "panic: " once where it has that twice in a row.
func SinglePanic(failure string) string {
	return strings.ReplaceAll(failure, "panic: panic: ", "panic: ")
}

// MissesFile reports whether the failure of a program or command is about a missing or forbidden
// file. It reports false if the worker could not start the program, or if farm has added a note
// about the sandbox, because the message then has advice of its own.
func MissesFile(failure string) bool {
	failure = strings.ToLower(failure)
	if strings.HasPrefix(failure, "cannot start ") || strings.Contains(failure, "farm: the sandbox ") {
		return false
	}
	return strings.Contains(failure, "no such file") || strings.Contains(failure, "permission denied")
}

// OneLine returns the first line of a failure. If that line ends with a colon, as before the
// standard error of a command, the last line follows it.
func OneLine(message string) string {
	first, rest, _ := strings.Cut(strings.TrimSpace(message), "\n")
	if rest == "" || !strings.HasSuffix(first, ":") {
		return first
	}
	return first + " " + strings.TrimSpace(rest[strings.LastIndexByte(rest, '\n')+1:])
}
