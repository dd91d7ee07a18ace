package worker

// Causes of failures, as in api.TaskError.Kind.
const (
	kindCompile        = "compile"
	kindNotAllowed     = "not-allowed"
	kindPanic          = "panic"
	kindExit           = "exit"
	kindCrash          = "crash"
	kindTimeout        = "timeout"
	kindMemory         = "memory"
	kindCancelled      = "cancelled"
	kindUnserializable = "unserializable"
	kindLimit          = "limit"
	kindGoroutine      = "goroutine"
	kindCall           = "call"
	kindConflict       = "conflict"
	kindInvalid        = "invalid"
	kindInternal       = "internal"
)

// Reasons why an attempt has no effect without being a failure. Users do not see them.
const (
	kindWait       = "wait"
	kindIncomplete = "incomplete"
)
