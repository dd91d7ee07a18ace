package subtask

// The levels that a subtask needs if it has some content. Stored tasks have these needs, and nodes read some of them,
// so each number keeps its meaning. Workers announce all of them.
const (
	AttributesLevel  = 4 // a bundle whose files have their modes
	FailedFilesLevel = 4 // the option KeepFailedFiles
	LargeFilesLevel  = 5 // a bundle of more than bundle.MaxSmallBytes
	MethodLevel      = 6 // the call of a method
	ArgumentsLevel   = 6 // arguments that lack their JSON, or travel in chunks
	ReplyLevel       = 8 // a request, or its reply
)
